package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// waiter is a publish that waits because too many others are unconfirmed or the broker blocks
// publishing. Waiters proceed in FIFO order, so that small publishes cannot starve a large one.
type waiter struct {
	channel  *Channel
	bytes    int
	wake     chan struct{} // closed when the publish may proceed, or when its channel or connection closes
	admitted bool          // capacity in the publish window is reserved for this publish
}

// waitForCapacity blocks until the publish window has capacity for a publish. The caller holds mu,
// which is released during the wait, and must call admitWaiters once it has used the capacity or no
// longer needs it.
func (c *Connection) waitForCapacity(ctx context.Context, ch *Channel, bytes int) error {
	w, t := &c.pub, &waiter{channel: ch, bytes: bytes, wake: make(chan struct{})}
	w.waiting = append(w.waiting, t)
	c.mu.Unlock()
	var err error
	select {
	case <-t.wake:
	case <-c.ctx.Done():
		err = c.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	c.mu.Lock()
	if t.admitted {
		w.reserved--
		w.reservedBytes -= bytes
		return nil
	}
	w.waiting = slices.DeleteFunc(w.waiting, func(other *waiter) bool { return other == t })
	if err != nil && !errors.Is(err, ErrClosed) && c.blocked != "" {
		return fmt.Errorf("%w: %s: %w", ErrBlocked, c.blocked, err)
	}
	return err
}

// admitWaiters wakes the waiting publishes, oldest first, for as long as they fit in the publish
// window. The caller holds mu.
func (c *Connection) admitWaiters() {
	w := &c.pub
	for len(w.waiting) > 0 && (c.closing || c.blocked == "" && !w.full(&c.o, w.waiting[0].bytes)) {
		t := w.waiting[0]
		w.waiting[0] = nil
		w.waiting = w.waiting[1:]
		w.reserved++
		w.reservedBytes += t.bytes
		t.admitted = true
		close(t.wake)
	}
}

// releasePublishers wakes the waiting publishes of a closed channel. The caller holds the
// connection's mu.
func (ch *Channel) releasePublishers() {
	c := ch.conn
	c.pub.waiting = slices.DeleteFunc(c.pub.waiting, func(t *waiter) bool {
		if t.channel != ch {
			return false
		}
		close(t.wake)
		return true
	})
	c.admitWaiters()
}
