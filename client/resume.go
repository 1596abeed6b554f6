package client

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// When a network connection ends, the session is suspended: its deliveries stay valid, and their
// settlements wait. The leader's response to a report resolves what is kept. Only then does
// the new network connection carry settlements.

// settleTimeout is how long a settlement waits for a suspended session before it fails. It is still
// sent if the session resumes later.
const settleTimeout = 10 * time.Second

// maxFormerSockets limits session.sockets.
const maxFormerSockets = 8

// session is the state with which a Connection continues on its next network connection. The
// connection's mu guards all fields except secret and live.
type session struct {
	secret  []byte
	resumes bool // the node of the latest network connection knows native.Resume

	live     atomic.Pointer[link] // the latest network connection on which the session was resolved
	resolved chan struct{}        // closed and replaced when live changes

	outage  *time.Timer // runs while the session is suspended
	overdue bool        // outage has expired
	// isolation runs with outage. It expires once a leader would have ended the session, and starts
	// again whenever a node says that there is none.
	isolation *time.Timer

	// sockets holds those of the links that have failed since a leader last answered a report. The
	// leader may have the session on any of them, and would end it if that one closed.
	sockets []net.Conn
}

// closeFormerSockets empties session.sockets.
func (c *Connection) closeFormerSockets() {
	c.mu.Lock()
	sockets := c.session.sockets
	c.session.sockets = nil
	c.mu.Unlock()
	for _, socket := range sockets {
		socket.Close()
	}
}

// keepSocket adds the socket of a failed link to session.sockets.
func (c *Connection) keepSocket(l *link) {
	c.mu.Lock()
	var oldest net.Conn
	if len(c.session.sockets) == maxFormerSockets {
		oldest, c.session.sockets = c.session.sockets[0], c.session.sockets[1:]
	}
	c.session.sockets = append(c.session.sockets, l.conn)
	c.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
}

// liveLink returns the network connection that carries settlements, or nil. The caller holds mu.
func (c *Connection) liveLink() *link {
	if l := c.link; l == c.session.live.Load() {
		return l
	}
	return nil
}

// awaitLive waits while the session is suspended. It returns nil if ctx or the connection ends, or
// stop is closed, first.
func (c *Connection) awaitLive(ctx context.Context, stop <-chan struct{}) *link {
	if l := c.session.live.Load(); l != nil && !l.isDead() {
		return l
	}
	for {
		c.mu.Lock()
		l, resolved := c.liveLink(), c.session.resolved
		c.mu.Unlock()
		if l != nil && !l.isDead() {
			return l
		}
		select {
		case <-resolved:
			continue
		case <-stop:
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
		return nil
	}
}

// suspend keeps the settlements that an ended network connection has left unanswered. The caller
// holds mu.
func (c *Connection) suspend(l *link) {
	for _, rid := range slices.Sorted(maps.Keys(c.settling)) {
		if s := c.settling[rid]; s.frames > 0 && !s.finished {
			s.frames, c.unsent = 0, append(c.unsent, s)
		}
	}
	clear(c.settling)
	if c.session.outage != nil {
		return
	}
	var outage *time.Timer
	outage = time.AfterFunc(settleTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.session.outage == outage {
			c.session.overdue = true
			c.failSettlements(c.overdueError())
		}
	})
	c.session.outage = outage
	c.session.isolation = time.AfterFunc(native.SessionSilence-l.silentFor, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.session.outage != outage {
			return
		}
		for _, ch := range c.channels {
			for e := range ch.held.all {
				e.job.lose(errIsolated)
			}
		}
	})
}

var errIsolated = fmt.Errorf("%w: the leader was not reached for %v", ErrStaleDelivery, native.SessionSilence)

// noteLeaderless records that a node knows no leader. The caller holds mu.
func (c *Connection) noteLeaderless() {
	if c.session.outage != nil {
		c.session.isolation.Reset(native.SessionSilence)
	}
}

func (c *Connection) overdueError() error {
	return fmt.Errorf("%w: no leader was reached for %v (last error: %v)", ErrOutcomeUnknown, settleTimeout, c.lastErr)
}

// endOutage stops the timers of suspend. The caller holds mu.
func (c *Connection) endOutage() {
	if c.session.outage != nil {
		c.session.outage.Stop()
		c.session.isolation.Stop()
	}
	c.session.outage, c.session.overdue = nil, false
}

// hasDeliveriesToResume reports whether the session has consumers or deliveries that a leader may
// wait for.
func (c *Connection) hasDeliveriesToResume() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ch := range c.channels {
		if len(ch.consumers)+ch.held.n > 0 {
			return c.session.resumes
		}
	}
	return false
}

// report is what the client has told a leader of its session.
type report struct {
	native.Resume
	consumers []*Consumer // in the order of Consumers
}

// newReport describes the channels that have consumers or deliveries. The caller holds mu.
func (c *Connection) newReport() *report {
	r := &report{Resume: native.Resume{Head: controlHead(c.nextRID()), Secret: c.session.secret}}
	for _, number := range slices.Sorted(maps.Keys(c.channels)) {
		ch, positions := c.channels[number], map[*Consumer]uint32{}
		consumers := slices.SortedFunc(maps.Values(ch.consumers), compareStarts)
		for _, s := range consumers {
			if s.confirmed && !s.stream.tracked() {
				r.consumers, r.Consumers = append(r.consumers, s), append(r.Consumers, s.describe())
				positions[s] = uint32(len(r.consumers))
			}
		}
		for e := range ch.held.all {
			r.Deliveries = append(r.Deliveries, native.HeldDelivery{Channel: number, DeliveryTag: e.tag,
				Consumer: positions[e.consumer], Ticket: e.ticket[:e.length]})
		}
		if len(positions)+ch.held.n > 0 {
			r.Channels = append(r.Channels, native.HeldChannel{Number: number, Prefetch: ch.channelPrefetch, LastTag: ch.lastTag})
		}
	}
	return r
}

// describe returns the consumer's part of a report. The caller holds the connection's mu.
func (s *Consumer) describe() native.HeldConsumer {
	f := &s.request
	return native.HeldConsumer{Channel: f.Channel, ConsumerTag: f.ConsumerTag, Queue: f.Queue, Exclusive: f.Exclusive,
		Arguments: f.Arguments, Prefetch: s.prefetch, Next: s.stream.received,
		Requeued: slices.Sorted(maps.Keys(s.stream.requeued))}
}

// encode returns the report's frame, or nil if it exceeds a limit of the protocol.
func (r *report) encode() []byte {
	requeued := 0
	for _, s := range r.Consumers {
		requeued += len(s.Requeued)
	}
	if len(r.Deliveries) > native.MaxReported || requeued > native.MaxRanges {
		return nil
	}
	if frame := native.Append(nil, &r.Resume); checkFrameSize(frame) == nil {
		return frame
	}
	return nil
}

// beginResume queues the first frame of a network connection. If there is nothing to wait for, it
// resolves the session at once, and returns true. The caller holds mu.
func (c *Connection) beginResume(l *link) (lost bool) {
	if c.session.resumes = l.hello.Resumes; !l.hello.Resumes {
		l.lossReason = "the node is too old to resume sessions"
		return true
	}
	r := c.newReport()
	frame := r.encode()
	if frame == nil {
		l.lossReason = "the connection held too many deliveries to report them"
		r = &report{Resume: native.Resume{Head: r.Head, Secret: r.Secret}}
		frame = r.encode()
	}
	l.out = append(l.out, frame...)
	l.signal()
	if len(r.Channels) > 0 {
		l.report = r
	}
	return l.report == nil
}

// handleResumeReply handles the response to the report. The goroutine that reads from the network
// calls it, so no delivery arrives meanwhile.
func (c *Connection) handleResumeReply(l *link, ok *native.ResumeOK) error {
	r := l.report
	switch l.report = nil; {
	case retryable(ok.Code):
		return replyError(&ok.Reply)
	case ok.Code != native.OK:
		ok.Resumed, ok.Reason = false, ok.Message
	case r != nil && ok.Resumed && (len(ok.Consumers) != len(r.Consumers) || len(ok.Deliveries) != len(r.Deliveries)):
		return fmt.Errorf("%w: the response to resume does not match the report", ErrProtocol)
	}
	c.closeFormerSockets()
	c.mu.Lock()
	if l.lossReason == "" {
		l.lossReason = ok.Reason
	}
	c.mu.Unlock()
	if r != nil && ok.Resumed {
		c.resolve(l, r, ok)
	} else if r != nil {
		c.resolve(l, nil, nil)
	}
	return nil
}

// resolve ends a suspension. The session keeps what the response ok to the report r says, or
// nothing if both are nil. l, unless nil, becomes the live network connection.
func (c *Connection) resolve(l *link, r *report, ok *native.ResumeOK) {
	c.mu.Lock()
	affected := c.markFates(l, r, ok)
	c.mu.Unlock()
	for s := range affected {
		s.dropLost()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resolveSettlements(r != nil)
	c.resolveTransactions()
	for _, ch := range c.channels {
		ch.held.keep(func(e *held) bool {
			if e.fate == native.HeldLost && (e.consumer == nil || !e.consumer.autoAck) {
				c.lostDeliveries++
			}
			if e.fate != native.HeldKept {
				e.job.lose(ErrStaleDelivery)
			}
			return e.fate == native.HeldKept
		})
		if l == nil || ch.resumedOn != l.epoch { // its tags start again
			ch.lastTag, ch.since = 0, c.epoch+1
			if l != nil {
				ch.since = l.epoch
			}
		}
	}
	c.endOutage()
	c.pub.wakeWaiters()
	if l != nil {
		c.session.live.Store(l)
		close(c.session.resolved)
		c.session.resolved = make(chan struct{})
		l.signal()
	}
}

// markFates notes what has become of each channel, consumer and delivery, and returns the consumers
// that have lost deliveries. The caller holds mu.
func (c *Connection) markFates(l *link, r *report, ok *native.ResumeOK) (affected map[*Consumer]bool) {
	for _, ch := range c.channels {
		for e := range ch.held.all {
			e.fate = native.HeldLost
		}
	}
	if r != nil {
		for _, reported := range r.Channels {
			c.channels[reported.Number].resumedOn = l.epoch
		}
		for i, s := range r.consumers {
			if ok.Consumers[i] == native.HeldKept {
				s.resumedOn = l.epoch
			}
		}
		for i, d := range r.Deliveries {
			if e := c.channels[d.Channel].held.find(d.DeliveryTag); e != nil {
				e.fate = ok.Deliveries[i]
			}
		}
	}
	affected = map[*Consumer]bool{}
	for _, ch := range c.channels {
		for e := range ch.held.all {
			if e.fate != native.HeldKept && e.consumer != nil {
				affected[e.consumer] = true
			}
		}
	}
	return affected
}

// resolveSettlements takes the deliveries that the session has not kept out of the waiting
// settlements. The caller holds mu.
func (c *Connection) resolveSettlements(resumed bool) {
	c.collectSettlements()
	c.unsent = slices.DeleteFunc(c.unsent, func(s *settlement) bool {
		s.tags = slices.DeleteFunc(s.tags, func(tag uint64) bool {
			e := s.ch.held.find(tag)
			if e != nil && e.fate == native.HeldKept {
				return false
			}
			// A handler that was interrupted meanwhile has not chosen to requeue its delivery.
			requeues := s.how == settleRequeue || s.how == settleUnseen && (s.sent || e == nil || e.job == nil)
			// A requeue that has taken effect also shows as a lost delivery.
			if gone := e != nil && e.fate == native.HeldGone; !gone && !(requeues && resumed) {
				s.fail(tag)
				if e != nil && !requeues {
					c.lostDeliveries++
				}
			}
			s.ch.held.remove(tag)
			return true
		})
		if len(s.tags) == 0 {
			s.done(nil)
		}
		return len(s.tags) == 0
	})
}

// resolveTransactions fails the waiting transactions, unless all their deliveries are kept. That
// proves that an earlier attempt had no effect, because a transaction is atomic. The caller holds
// mu.
func (c *Connection) resolveTransactions() {
	for rid, k := range c.calls {
		if len(k.settles) == 0 {
			continue
		}
		if ch := c.channels[k.channel()]; ch != nil && !slices.ContainsFunc(k.settles, func(tag uint64) bool {
			e := ch.held.find(tag)
			return e == nil || e.fate != native.HeldKept
		}) {
			continue
		}
		delete(c.calls, rid)
		if k.sentEpoch == 0 {
			k.finish(nil, ErrStaleDelivery)
		} else {
			k.finish(nil, errInterrupted)
		}
	}
}
