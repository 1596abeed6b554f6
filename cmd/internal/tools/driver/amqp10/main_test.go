package main

import (
	"errors"
	"io"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/cmd/internal/tools/driver"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestDetachAndEndCountAsCloses(t *testing.T) {
	cause := func(c amqp.ErrCond) *amqp.Error { return &amqp.Error{Condition: c} }
	for err, want := range map[error]amqp091.Code{
		io.EOF:               0,
		&amqp.ConnError{}:    0,
		&amqp.LinkError{}:    amqp091.ConnectionForced,
		&amqp.SessionError{}: amqp091.ConnectionForced,
		&amqp.ConnError{RemoteErr: cause(amqp.ErrCondConnectionForced)}: amqp091.ConnectionForced,
		&amqp.SessionError{RemoteErr: cause(amqp.ErrCondInternalError)}: amqp091.InternalError,
		&amqp.LinkError{RemoteErr: cause(amqp.ErrCondResourceDeleted)}:  amqp091.NotAllowed,
	} {
		var got amqp091.Code
		if closed, ok := errors.AsType[*driver.ClosedError](classify(err)); ok {
			got = closed.Code
		}
		if got != want {
			t.Errorf("%T %v: got code %d, want %d", err, err, got, want)
		}
	}
}
