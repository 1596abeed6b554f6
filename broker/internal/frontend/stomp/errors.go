package stomp

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

var errDisconnected = errors.New("the client has sent DISCONNECT")

// refusal is the content of an ERROR frame. Its summaries are RabbitMQ's, which programs compare.
type refusal struct {
	summary, detail string
	about           frame.Header // receipt-id or subscription; may be zero
	closes          bool         // the connection
	hard            bool         // see Hard
}

func (r *refusal) Error() string { return r.detail }

// Hard implements frontend.ScopedError. A refusal first ends only the channel, so that the earlier
// frames still get their receipts.
func (r *refusal) Hard() bool { return r.hard }

// refuse returns an error after which the connection stays open. Spring's relay sends all of a
// server's messages on one connection.
func refuse(summary, format string, args ...any) *refusal {
	return &refusal{summary: summary, detail: fmt.Sprintf(format, args...)}
}

// fatal returns an error that closes the connection.
func fatal(summary, format string, args ...any) *refusal {
	return &refusal{summary: summary, detail: fmt.Sprintf(format, args...), closes: true}
}

func invalidHeader(name, value, want string) error {
	return refuse("Invalid header", "The header %q is %.100q, but must be %s.", name, value, want)
}

func missingQueue(name string) *refusal {
	return refuse("not_found", "The queue %q does not exist, so the message was not stored. "+
		"The next SEND to a /queue/ destination declares its queue again, unless that is auto-delete.", name)
}

// refusalOf returns what to tell the client about an error, or nil if that is none or the socket's.
func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if e, ok := errors.AsType[frame.Error](err); ok {
		return fatal("Malformed frame", "%s", e)
	}
	if e, ok := errors.AsType[*broker.Error](err); ok {
		code, _, _ := strings.Cut(e.Message, " - ")
		return fatal(strings.ToLower(code), "%s", e.Message)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fatal("Timeout", "The client sent no frame or heartbeat in time.")
	}
	return nil
}

// attribute converts an error to the refusal of the frame with the given receipt, if it is one.
func attribute(err error, receipt frame.Header) error {
	r := refusalOf(err)
	if r == nil {
		return err
	}
	r.about = receipt
	return r
}

func hasCode(err error, code fsm.Code) bool { return err != nil && broker.AsError(err).Code == code }
