package stream

import (
	"errors"
	"fmt"
	"os"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
)

// refusal is an error with the protocol's code. The client learns only the code, except from a Close.
type refusal struct {
	code   frame.Code
	reason string
}

func (r *refusal) Error() string { return r.reason }

func refuse(code frame.Code, format string, args ...any) *refusal {
	return &refusal{code, fmt.Sprintf(format, args...)}
}

// errClosed ends a connection whose client has asked for that, or has been told why already.
var errClosed = errors.New("the connection was closed")

func outcomeError(o frontend.Outcome) error {
	if o.Code == fsm.OK {
		return nil
	}
	return &broker.Error{Code: o.Code, Message: o.Message}
}

// refusalOf converts the error of a request. It returns nil unless that had no effect, and the
// connection can continue.
func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	e, ok := errors.AsType[*broker.Error](err)
	switch {
	case !ok || e.Code == frontend.Forced || e.Code >= broker.NotLeader && e.Code != fsm.QueueFull:
		return nil
	case e.Code == fsm.NotFound:
		return &refusal{frame.NoStream, e.Message}
	case e.Code == fsm.AccessRefused:
		return &refusal{frame.AccessRefused, e.Message}
	case e.Code == fsm.InternalError:
		return &refusal{frame.InternalError, e.Message}
	}
	return &refusal{frame.PreconditionFailed, e.Message}
}

// closeOf returns why the node ends a connection, or nil if its client or the network has.
func closeOf(err error) *refusal {
	e, fromBroker := errors.AsType[*broker.Error](err)
	switch r := refusalOf(err); {
	case r != nil:
		return r
	case errors.Is(err, frame.ErrMalformed):
		return &refusal{frame.UnknownFrame, err.Error()}
	case errors.Is(err, frame.ErrTooLarge):
		return &refusal{frame.FrameTooLarge, err.Error()}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(frame.PreconditionFailed, "the client has sent nothing for too long")
	case fromBroker:
		return &refusal{frame.StreamUnavailable, e.Message}
	}
	return nil
}
