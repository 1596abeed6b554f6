package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/protocol/native"
)

// durability is what a declaration requires of a queue or an exchange.
type durability struct {
	durable bool // of a new object
	either  bool // an existing object may differ
}

// durabilityOf interprets the fields Durable and Transient. temporary tells whether the object is
// transient by default.
func durabilityOf(durable, transient, temporary bool) (durability, error) {
	switch {
	case durable && transient:
		return durability{}, fmt.Errorf("%w: both Durable and Transient are set", ErrPreconditionFailed)
	case durable || transient:
		return durability{durable: durable}, nil
	}
	return durability{durable: !temporary, either: true}, nil
}

// hasOtherDurability reports whether the broker has refused a declaration because the object exists
// with the other durability. The wording is protocol; see Inequivalent in fsm/internal/rules/arguments.
func hasOtherDurability(err error) bool {
	refused, ok := errors.AsType[*Error](err)
	return ok && strings.HasPrefix(refused.Message, "PRECONDITION_FAILED - inequivalent arg 'durable' for ")
}

// declare sends the declaration that build creates. If want accepts the other durability of an
// existing object, it sends a second one, so that the broker compares all other settings. response
// may be nil. record runs with the connection's mu held if the declaration succeeds.
func (ch *Channel) declare(ctx context.Context, want durability, response native.Frame, record func(*call),
	build func(rid uint64, durable bool) native.Frame) error {
	c := ch.conn
	for {
		first := &call{response: response, onSuccess: record}
		err := ch.do(ctx, first, func(rid uint64) native.Frame { return build(rid, want.durable) })
		if !want.either || !hasOtherDurability(err) {
			return err
		}
		// The object may be gone after a reconnection, and the second request would then create it
		// with the wrong durability. It is therefore sent only on the network connection of the first.
		second := &call{response: response, onSuccess: record, noRetry: true, onlyEpoch: first.epoch}
		err = c.doBytes(ctx, second, func(b []byte, rid uint64) []byte {
			switch {
			case ch.closed:
				second.err = ErrClosed
			case c.link == nil || c.link.epoch != first.epoch:
				second.err = ErrOutcomeUnknown
			default:
				return native.Append(b, build(rid, !want.durable))
			}
			return nil
		})
		if !errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, ErrStaleDelivery) {
			return err
		}
	}
}
