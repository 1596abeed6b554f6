package command

import "fmt"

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

// Result is the outcome of one command.
type Result struct {
	Code      Code
	Message   string  // AMQP-style error text, such as "NOT_FOUND - no queue 'q' in vhost '/'"
	Routed    uint32  // for a publish, the number of queues reached
	Duplicate bool    // the publish was applied before; Routed repeats the original outcome
	Created   bool    // a Put command created the object
	Queue     uint64  // the number of PutQueue's queue, or of a full one that refused a publish
	Longest   Backlog // for a publish, the destination queue with the most bytes
	Messages  uint64  // a count whose meaning each command documents
	Parts     []Result
}

// Backlog is the size of a queue immediately after a publish.
type Backlog struct {
	Queue  uint64 // queue number
	Bytes  uint64 // total size of the bodies
	Stored uint64 // with their properties and keys; 0 during a restore
}

var codeNames = map[Code]string{ContentTooLarge: "CONTENT_TOO_LARGE", AccessRefused: "ACCESS_REFUSED", NotFound: "NOT_FOUND",
	ResourceLocked: "RESOURCE_LOCKED", PreconditionFailed: "PRECONDITION_FAILED", CommandInvalid: "COMMAND_INVALID",
	NotAllowed: "NOT_ALLOWED", StaleTerm: "STALE_TERM", SequenceTooOld: "SEQUENCE_TOO_OLD", QueueFull: "QUEUE_FULL"}

// Refuse returns the result of a failed command, with the message prefixed by the code's name.
func Refuse(code Code, format string, arguments ...any) Result {
	return Result{Code: code, Message: codeNames[code] + " - " + fmt.Sprintf(format, arguments...)}
}

// Invalid is Refuse with PreconditionFailed.
func Invalid(format string, arguments ...any) Result {
	return Refuse(PreconditionFailed, format, arguments...)
}

// NoVhost refuses a command for a vhost that does not exist.
func NoVhost(number uint64) Result {
	return Refuse(NotFound, "no virtual host with number %d: it was deleted", number)
}
