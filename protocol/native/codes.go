package native

// Code is the result of a request. Zero means success. Codes below 600 are AMQP 0-9-1 reply codes,
// and the rest are specific to Warren.
type Code = uint16

// Result codes: the most common AMQP codes, followed by Warren's own.
const (
	OK                 Code = 0
	ContentTooLarge    Code = 311
	NoRoute            Code = 312
	ConnectionForced   Code = 320
	InvalidPath        Code = 402
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	FrameError         Code = 501
	SyntaxError        Code = 502
	CommandInvalid     Code = 503
	ChannelError       Code = 504
	UnexpectedFrame    Code = 505
	ResourceError      Code = 506
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541

	// NotLeader means that another node is the leader, and the request had no effect. The
	// response's message names the leader, and a Redirect gives its address.
	NotLeader Code = 600
	// NoLeader means that the cluster currently has no leader, and the request had no effect.
	NoLeader Code = 601
	// LeadershipLost means that the node lost leadership before the outcome was known. The request
	// may or may not have taken effect.
	LeadershipLost Code = 602
	// Overloaded means that the node has reached a resource limit, and the request had no effect.
	Overloaded Code = 603
	// StaleTerm means that leadership changed before the request was committed, and it had no
	// effect.
	StaleTerm Code = 610
	// SequenceTooOld means that a publish's sequence number is below the deduplication window, and
	// this attempt had no effect.
	SequenceTooOld Code = 611
	// QueueFull means that a full queue rejected the publish; other queues may have accepted it. It
	// is also returned when the vhost is at its size limit, in which case no queue has the message.
	QueueFull Code = 612
	// TargetChanged means that a repeated request had no effect, because its target has changed since
	// it was observed. An earlier attempt may still take effect.
	TargetChanged Code = 613
)
