package shovel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	maxBatch       = 1024 // messages; at most fsm.MaxEnqueued
	minRetry       = 10 * time.Millisecond
	maxRetry       = time.Second
	retryPerMiB    = 100 * time.Millisecond // added to the pause before a large message is sent again
	blockedRecheck = 100 * time.Millisecond
)

// outlet sends messages to a destination. It retries those that are refused, and reconnects when
// the destination fails.
type outlet struct {
	reopen  func(failure error) (destination, error) // first waits, unless failure is nil
	retries bool                                     // reconnect-delay is not 0
	bodies  storedBodies
	status  *tracker
	setter  *setterCheck

	current destination // nil if disconnected
	failure error       // why it is disconnected; nil to reconnect at once
	limit   int         // messages in the next send
	// suspects is the number of messages that were in flight at a failure. They are sent singly,
	// so that one that causes the failure does not get the others duplicated again and again.
	suspects int
}

// connect returns when the destination is connected, or the shovel has to stop.
func (o *outlet) connect(l lifetime) error {
	if o.current != nil && o.current.life().Err() != nil {
		o.disconnect(l, context.Cause(o.current.life()))
	}
	for o.current == nil {
		if o.failure != nil {
			err := fmt.Errorf("destination: %w", o.failure)
			if !o.retries || l.running.Err() != nil {
				return err
			}
			o.status.failed(err)
		}
		o.current, o.failure = o.reopen(o.failure)
	}
	return nil
}

func (o *outlet) disconnect(l lifetime, failure error) {
	if o.current != nil {
		ctx, cancel := context.WithTimeout(l.draining, drainTimeout)
		defer cancel()
		_ = o.current.close(ctx) // nothing that is unconfirmed has been acknowledged
	}
	o.current, o.failure = nil, failure
}

// ready reports whether the destination could take messages at once.
func (o *outlet) ready() bool {
	return o.current != nil && o.current.life().Err() == nil && !o.current.blocked()
}

// send returns nil once it has marked at least one message of the batch as confirmed. While the shovel
// is finishing, send makes only one more attempt.
func (o *outlet) send(l lifetime, batch []*message) error {
	for pause, last := minRetry, false; !last; {
		if last = l.running.Err() != nil; last && (l.finishing.Err() != nil || !o.ready()) {
			break
		}
		if err := o.connect(l); err != nil {
			return err
		}
		if o.current.blocked() || o.setter.revoked() {
			_ = sleep(l.running, blockedRecheck)
			continue
		}
		if o.suspects > 0 {
			o.limit = 1
		}
		part := batch[:min(len(batch), o.limit)]
		var err error
		if part[0].stored != nil {
			err = o.sendStored(l, part[0])
		} else {
			err = o.current.send(l.draining, part)
		}
		progressed := slices.ContainsFunc(part, func(m *message) bool { return m.confirmed })
		if err == nil && !progressed { // sending again at once could fill the destination with copies
			err = errors.New("the broker confirmed none of the messages")
		}
		refused := errors.Is(err, errRefused)
		o.status.sent(err)
		switch {
		case err == nil:
			o.limit, o.suspects = min(2*o.limit, maxBatch), max(o.suspects-1, 0)
		case errors.Is(err, errStartOver):
			return err
		case errors.Is(err, errStalled):
			o.disconnect(l, nil)
		case refused:
			o.limit = max(len(part)/4, 1)
		case isFatal(err) && len(part) == 1:
			return fmt.Errorf("destination: %w", err)
		case isFatal(err):
			o.suspects = len(part)
			o.disconnect(l, nil)
		default:
			o.suspects = max(o.suspects, len(part))
			o.disconnect(l, err)
		}
		if progressed {
			return nil
		}
		if refused && len(part) == 1 {
			_ = sleep(l.running, pause+time.Duration(max(part[0].size, part[0].bodySize)>>20)*retryPerMiB)
			pause = min(2*pause, maxRetry)
		}
	}
	return l.running.Err()
}
