package fsm

// Code is the outcome of a command. Zero is success. Codes below 600 are AMQP 0-9-1 reply codes,
// which both protocols pass on to clients; codes from 600 on are specific to Warren.
type Code uint16

// The outcomes of a command.
const (
	OK                 Code = 0
	NoRoute            Code = 312
	ContentTooLarge    Code = 311
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	CommandInvalid     Code = 503
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541
	// StaleTerm means that the command had no effect because its batch was built in one term and
	// committed in another (rule 1).
	StaleTerm Code = 610
	// SequenceTooOld means that a publish had no effect because its producer sequence is below the
	// deduplication window (rule 5).
	SequenceTooOld Code = 611
	// QueueFull means that a full destination queue refused the message (x-overflow), although
	// other queues may have accepted it, or that the vhost's max-bytes limit refused it for all
	// queues. The publish does not count as successful (rule 5).
	QueueFull Code = 612
)
