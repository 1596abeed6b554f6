package amqp10

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

var conditions = map[fsm.Code]amqp10.Condition{
	fsm.ContentTooLarge: amqp10.ResourceLimitExceeded, fsm.QueueFull: amqp10.ResourceLimitExceeded,
	broker.Overloaded: amqp10.ResourceLimitExceeded, fsm.AccessRefused: amqp10.UnauthorizedAccess,
	fsm.NotFound: amqp10.NotFound, fsm.ResourceLocked: amqp10.ResourceLocked,
	fsm.PreconditionFailed: amqp10.PreconditionFailed, fsm.CommandInvalid: amqp10.InvalidField,
	fsm.NotAllowed: amqp10.NotAllowed, fsm.NotImplemented: amqp10.NotImplemented, fsm.InternalError: amqp10.InternalError,
	fsm.Code(amqp091.ResourceError): amqp10.ResourceLimitExceeded,
}

// errorOf converts any error to the standard's.
func errorOf(err error) *amqp10.Error {
	if e, ok := errors.AsType[*amqp10.Error](err); ok {
		return e
	}
	if errors.Is(err, context.Canceled) {
		return amqp10.Errorf(amqp10.ConnectionForced, "the connection is closing")
	}
	e := broker.AsError(err)
	_, reason, _ := strings.Cut(e.Message, " - ")
	condition := cmp.Or(conditions[e.Code], amqp10.ConnectionForced)
	if strings.HasPrefix(e.Message, "PRECONDITION_FAILED - user_id property") { // AMQP 0-9-1 has no code for it
		condition = amqp10.UnauthorizedAccess
	}
	return amqp10.Errorf(condition, "%s", cmp.Or(reason, e.Message))
}

// is reports whether err, which may be nil, has a condition.
func is(err error, c amqp10.Condition) bool { return err != nil && errorOf(err).Condition == c }

// interrupted reports whether err leaves the outcome of a request unknown, and so must not be
// presented as a refusal.
func interrupted(err error) bool { return is(err, amqp10.ConnectionForced) }

// encodeError returns the field for an error, which may be nil.
func encodeError(err error) amqp10.Value {
	if err == nil {
		return nil
	}
	return amqp10.Append(nil, errorOf(err))
}

// sessionError ends only its session, unless it is an interruption.
type sessionError struct{ error }

var _ frontend.ScopedError = sessionError{}

func (e sessionError) Hard() bool    { return interrupted(e.error) }
func (e sessionError) Unwrap() error { return e.error }
