package frontend

import (
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Forced is the code for a connection that ends because its session has, or because the node stops.
const Forced = fsm.Code(amqp091.ConnectionForced)

// LeaderChanged is the reason for the end of a session that ended with its leadership.
const LeaderChanged = "the leader of the cluster has changed, connect again"

// ErrInterrupted stops the reader of a connection that is ending; see [Conn.Failure].
var ErrInterrupted = netio.ErrInterrupted

// ScopedError is a protocol's error that may end only its channel.
type ScopedError interface {
	error
	// Hard reports whether the error ends the connection.
	Hard() bool
}

func endsConnection(err error) bool {
	scoped, ok := errors.AsType[ScopedError](err)
	return !ok || scoped.Hard()
}

// ErrOverBudget is in the error chain of a body or transaction that the nodes have no memory for.
var ErrOverBudget = errors.New("too large for the memory budget")

// markOverBudget adds ErrOverBudget to a refusal for size.
func markOverBudget(err error) error {
	if broker.AsError(err).Code == fsm.ContentTooLarge {
		return fmt.Errorf("%w: %w", ErrOverBudget, err)
	}
	return err
}

// ErrDropped is in the error chain of a close that has dropped publishes without confirms.
var ErrDropped = errors.New("publishes were dropped")

func droppedError(n int64) error {
	return fmt.Errorf("%w: %w", ErrDropped, errorf(fsm.Code(amqp091.ResourceError),
		"%d messages without confirms were dropped, because publishing was blocked at the close", n))
}

// FullQueue returns the queue that the reason given to an [Explainer] names, if it names one.
func FullQueue(reason string) (name string, ok bool) {
	return strings.CutPrefix(reason, link.FullQueuePrefix)
}

// errorf returns a *broker.Error, whose message starts with the name of its code.
func errorf(code fsm.Code, format string, args ...any) error {
	return &broker.Error{Code: code, Message: amqp091.Code(code).String() + " - " + fmt.Sprintf(format, args...)}
}

func resultError(r fsm.Result) error { return &broker.Error{Code: r.Code, Message: r.Message} }
