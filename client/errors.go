package client

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// Errors returned by this package. They are usually wrapped, so test for them with [errors.Is]. A
// rejection by the broker is an [*Error] that wraps the variable for its reply code.
var (
	// ErrClosed means that the application has closed the channel or the connection, or that the
	// connection has lost access; see [Connection.Err].
	ErrClosed = errors.New("connection or channel closed")
	// ErrNotFound means that a queue, exchange or other named object does not exist.
	ErrNotFound = errors.New("not found")
	// ErrPreconditionFailed means that a request is invalid or conflicts with the broker's state,
	// such as redeclaring a queue with different arguments.
	ErrPreconditionFailed = errors.New("precondition failed")
	// ErrResourceLocked means that a queue is exclusive to another connection.
	ErrResourceLocked = errors.New("resource locked")
	// ErrAccessRefused means that the login failed, the user lacks a permission, a name is
	// reserved, or a consumer conflicts with an exclusive one.
	ErrAccessRefused = errors.New("access refused")
	// ErrNotAllowed means that the virtual host does not exist or the user has no access to it, a
	// connection or channel limit is reached, or a consumer tag is already in use.
	ErrNotAllowed = errors.New("not allowed")
	// ErrNotImplemented means that the broker does not support the request.
	ErrNotImplemented = errors.New("not implemented")
	// ErrContentTooLarge means that a message, transaction or request exceeds a size limit.
	ErrContentTooLarge = errors.New("content too large")
	// ErrNotLeader means that the node is no longer the leader. The client retries most requests on
	// the new leader instead of returning this error.
	ErrNotLeader = errors.New("not the leader")
	// ErrNoLeader means that no leader was found, usually because the context of [Dial] ended.
	ErrNoLeader = errors.New("no leader")
	// ErrOverloaded means that the broker or the connection has no capacity for the request.
	ErrOverloaded = errors.New("overloaded")
	// ErrSequenceTooOld means that a publish is older than the broker's deduplication window, so
	// the broker cannot tell whether it is a duplicate.
	ErrSequenceTooOld = errors.New("sequence below the deduplication window")
	// ErrQueueFull means that a queue's length limit or the virtual host's size limit rejected a
	// message. If a queue rejected it, other queues may still have received it.
	ErrQueueFull = errors.New("queue full")
	// ErrOutcomeUnknown means that the network connection or the leader was lost before the
	// response arrived. The request may or may not have taken effect, and the client does not
	// resend it.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrStaleDelivery means that a delivery cannot be settled because a reconnection has lost it;
	// see [Loss]. The broker delivers the message again, unless it is from a stream without a
	// cursor.
	ErrStaleDelivery = errors.New("stale delivery")
	// ErrReturned means that a message was not routed to any queue, although it is mandatory or was
	// published to the exchange "". See [ReturnError].
	ErrReturned = errors.New("message returned")
	// ErrCancelled means that the broker ended a consumer, because its queue was deleted, its
	// consumer timeout expired, or its user may no longer read the queue. A consumer also ends with it
	// if its stream was deleted and declared again during a reconnection.
	ErrCancelled = errors.New("consumer cancelled by the broker")
	// ErrBlocked means that the context ended while a memory or disk alarm blocked publishing. The
	// message was not sent.
	ErrBlocked = errors.New("publishing is blocked by the broker")
	// ErrProtocol means that the broker sent data that violates the native protocol.
	ErrProtocol = errors.New("protocol error")
)

// Error is the broker's rejection of a request. Use [errors.Is] to compare it with [ErrNotFound]
// and the other error variables, or [errors.As] to read the reply code.
type Error struct {
	Code    uint16 // an AMQP reply code, or a Warren-specific code (600 and above)
	Message string // the broker's explanation
}

// Error returns the broker's message followed by the reply code.
func (e *Error) Error() string { return fmt.Sprintf("%s (code %d)", e.Message, e.Code) }

// Unwrap returns the error variable that corresponds to the reply code, or nil if there is none.
func (e *Error) Unwrap() error {
	switch e.Code {
	case native.NotFound:
		return ErrNotFound
	case native.PreconditionFailed:
		return ErrPreconditionFailed
	case native.ResourceLocked:
		return ErrResourceLocked
	case native.AccessRefused:
		return ErrAccessRefused
	case native.NotAllowed:
		return ErrNotAllowed
	case native.NotImplemented:
		return ErrNotImplemented
	case native.ContentTooLarge:
		return ErrContentTooLarge
	case native.NotLeader, native.StaleTerm:
		return ErrNotLeader
	case native.NoLeader:
		return ErrNoLeader
	case native.LeadershipLost, native.TargetChanged:
		return ErrOutcomeUnknown
	case native.Overloaded:
		return ErrOverloaded
	case native.SequenceTooOld:
		return ErrSequenceTooOld
	case native.QueueFull:
		return ErrQueueFull
	}
	return nil
}

// ReturnError reports the exchange and routing key of a message that was not routed to any queue.
// It wraps [ErrReturned].
type ReturnError struct{ Exchange, RoutingKey string }

// Error returns a message that names the exchange and the routing key.
func (e *ReturnError) Error() string {
	return fmt.Sprintf("message returned: exchange %q routes key %q to no queue", e.Exchange, e.RoutingKey)
}

// Unwrap returns [ErrReturned].
func (e *ReturnError) Unwrap() error { return ErrReturned }

func replyError(r *native.Reply) error {
	if r.Code == native.OK {
		return nil
	}
	return &Error{Code: r.Code, Message: r.Message}
}

// retryable reports whether a reply code asks the client to retry, possibly on another node.
func retryable(code uint16) bool {
	switch code {
	case native.NotLeader, native.NoLeader, native.LeadershipLost, native.Overloaded, native.StaleTerm:
		return true
	}
	return false
}
