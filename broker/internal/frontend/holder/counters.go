package holder

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// counters collects a front end's counts for the leader's statistics. They are atomic because the
// front end counts with any of its locks held. Counts that are in flight during a leader change are
// lost, like the old leader's statistics.
type counters struct {
	session  *Session
	channel  uint32 // 0 for those of the session itself
	inOutbox atomic.Bool

	published, withConfirms, confirmed, refused, returned, dropped, uncommitted atomic.Int64
}

func (c *counters) add(counter *atomic.Int64, n int) {
	if n != 0 {
		counter.Add(int64(n))
		c.session.holder.outbox.countLater(c)
	}
}

// send passes the counts to the leader and resets them.
func (c *counters) send() {
	s := c.session
	var socket *link.Socket
	if c.channel == 0 {
		socket = s.socket.Load().take()
	}
	n := &link.Notice{Kind: link.Count, Channel: c.channel, Counts: &link.Counts{
		Published: c.published.Swap(0), WithConfirms: c.withConfirms.Swap(0),
		Confirmed: c.confirmed.Swap(0), Refused: c.refused.Swap(0),
		Returned: c.returned.Swap(0), Dropped: c.dropped.Swap(0),
		Uncommitted: c.uncommitted.Load(), Unfinished: s.unfinished.Load(), Socket: socket}}
	n.Waits = s.waits.Take()
	s.mu.Lock()
	open, u, vhost, protocol := s.accepts(), s.uplink, s.vhost.Number, s.client.Protocol
	n.Discards = s.discards.take(s.log.head, s.log.tail())
	s.pushNotice(n)
	s.mu.Unlock()
	switch {
	case open:
		s.flush()
	case u != nil && n.Counts.Confirmed+n.Counts.Returned+n.Counts.Dropped > 0:
		// These publishes were in flight when the session closed.
		n.Channel, n.Number, n.Protocol = 0, vhost, protocol
		s.holder.stats.sendingLate.Lock()
		defer s.holder.stats.sendingLate.Unlock()
		u.leader.Notify(0, n)
	}
}

// sendPending calls send if anything was counted since the last time.
func (c *counters) sendPending() {
	if c.inOutbox.Load() {
		c.send()
	}
}

// CountPublishes is broker.Channel.CountPublishes.
func (ch *Channel) CountPublishes(n int, needConfirms bool) {
	if c := &ch.counters; needConfirms {
		c.add(&c.withConfirms, n)
	} else {
		c.add(&c.published, n)
	}
}

// CountConfirms is broker.Channel.CountConfirms.
func (ch *Channel) CountConfirms(confirmed, refused int) {
	c := &ch.counters
	c.add(&c.confirmed, confirmed)
	c.add(&c.refused, refused)
}

// CountUnroutable is broker.Channel.CountUnroutable.
func (ch *Channel) CountUnroutable(returned bool) {
	if c := &ch.counters; returned {
		c.add(&c.returned, 1)
	} else {
		c.add(&c.dropped, 1)
	}
}

// SetUncommitted is broker.Channel.SetUncommitted.
func (ch *Channel) SetUncommitted(publishes int) {
	c := &ch.counters
	c.uncommitted.Store(int64(publishes))
	c.session.holder.outbox.countLater(c)
}

// Unfinished is broker.Session.Unfinished.
func (s *Session) Unfinished(bytes int64) { s.counters.add(&s.unfinished, int(bytes)) }
