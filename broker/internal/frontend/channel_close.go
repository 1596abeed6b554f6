package frontend

import (
	"cmp"
	"context"
)

// The stages in the life cycle of a channel.
const (
	stateOpen     uint32 = iota
	stateDraining        // the client sent a close or an invalid request; earlier requests still run
	stateFailing         // a request has failed; queued requests are skipped
	stateClosed          // the protocol has been told
)

// IsOpen reports whether the channel accepts requests. Otherwise the protocol discards them.
func (c *Channel) IsOpen() bool { return c.state.Load() == stateOpen }

// hasFailed reports whether the channel runs no more requests.
func (c *Channel) hasFailed() bool { return c.state.Load() >= stateFailing }

// advance moves the channel to a state. It returns false if the channel has reached it already.
func (c *Channel) advance(state uint32) bool {
	for {
		now := c.state.Load()
		if now >= state {
			return false
		}
		if c.state.CompareAndSwap(now, state) {
			return true
		}
	}
}

// Fail ends the channel or the connection with err, after the requests received earlier.
func (c *Channel) Fail(err error) {
	c.stopAccepting()
	c.requests.Do(0, func() { c.handleError(err) })
}

// Abort is like Fail, but skips the queued requests. It does not block, and any goroutine may call
// it.
func (c *Channel) Abort(err error) {
	if endsConnection(err) {
		c.mu.Lock()
		c.failure = cmp.Or(c.failure, err) // for TakeFailure, since a closing connection ignores it
		c.mu.Unlock()
		c.session.conn.interrupt(err)
	} else if c.markFailed(err) {
		c.session.conn.Go(func() { c.requests.Do(0, c.closeFailed) })
	}
}

// Interrupt is Abort for a close on the broker's initiative, which uses no attempt of the deliveries.
func (c *Channel) Interrupt(err error) {
	c.interrupted.Store(true)
	if endsConnection(err) {
		c.session.conn.stopping.Store(true)
	}
	c.Abort(err)
}

// Close closes the channel at the client's request. It calls closed once the earlier requests are
// applied (rule 10), and not at all if the connection ends first. The channel's number is then
// free, unless the handler's Failed came first. If the close drops a publish without a confirm, it ends
// the connection instead, because clients take a channel error that crosses their close for its answer.
func (c *Channel) Close(closed func()) {
	if c.closeDone != nil {
		return
	}
	if !c.IsOpen() { // both sides are closing
		c.requests.Do(0, func() {
			c.closeFailed()
			if c.session.conn.context.Err() == nil {
				closed()
			}
		})
		return
	}
	c.stopAccepting()
	c.closeDone = make(chan struct{})
	c.requests.Do(0, func() {
		defer close(c.closeDone)
		switch {
		case !c.release():
		case c.dropped.Load() > 0 && !c.hasFailed():
			c.session.interrupted.Store(true)
			c.session.conn.interrupt(droppedError(c.dropped.Load()))
		case c.state.CompareAndSwap(stateDraining, stateClosed):
			c.Remove()
			closed()
		default:
			c.closeFailed()
			closed()
		}
	})
}

// Remove frees the number of a channel whose failure was reported. It does nothing before that.
func (c *Channel) Remove() {
	if c.state.Load() != stateClosed {
		return
	}
	c.abandonUploads() // parts may have arrived while the channel was failing
	c.cancel()
	s := c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	c.stopPublishing()
	if s.channels.Get(c.number) == c {
		s.channels.Delete(c.number)
	}
}

// TakeFailure returns a failure that the handler was not told of because the session was closing,
// or nil. The leader drops what follows a refused publish, so a clean close must not hide it.
func (c *Channel) TakeFailure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil || !c.advance(stateClosed) {
		return nil
	}
	return c.failure
}

func (c *Channel) stopAccepting() {
	c.session.Flush()
	c.advance(stateDraining)
	c.abortBlockedPublishes()
}

// markFailed records the channel's failure. It returns false if it has already failed or closed.
func (c *Channel) markFailed(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.advance(stateFailing) {
		return false
	}
	c.failure = err
	c.abortBlockedPublishes()
	return true
}

// abortBlockedPublishes keeps a close from waiting for the end of an alarm.
func (c *Channel) abortBlockedPublishes() {
	if c.session.alarms.Blocked() { // the watcher handles an alarm that starts later
		c.stopPublishing()
	}
}

// AbandonBlocked drops the publishes and commits so far that have to wait, as closing does during an
// alarm. They get no confirm, and the channel stays open.
func (c *Channel) AbandonBlocked() {
	next, stop := context.WithCancel(c.context)
	c.session.mu.Lock()
	c.mu.Lock()
	c.stopPublishing()
	c.stopPublishing = stop
	c.mu.Unlock()
	c.session.mu.Unlock()
	c.Do(0, func() error {
		c.publishing = next
		return nil
	})
}

// ForgetDropped follows AbandonBlocked in a request that tells the client of the dropped publishes, so
// that a later close does not.
func (c *Channel) ForgetDropped() { c.dropped.Store(0) }

// closeFailed releases a failed channel and tells its handler, at most once. It must run in order
// with the channel's requests.
func (c *Channel) closeFailed() {
	if c.state.Load() != stateFailing || !c.release() {
		return
	}
	if err := c.TakeFailure(); err != nil {
		c.handler.Failed(err)
	}
}

// release requeues the channel's deliveries, frees its memory, and waits until its requests are
// applied. It returns false if the connection is closing, which may have interrupted some of them.
func (c *Channel) release() bool {
	c.reportUncommitted()
	if c.interrupted.Load() {
		c.backend.Interrupt()
	} else {
		c.backend.Close()
	}
	c.releaseTransactionBytes(c.txBytes.Load())
	c.abandonUploads()
	ctx := c.session.conn.context
	return c.session.backend.Settled(ctx) == nil && ctx.Err() == nil
}
