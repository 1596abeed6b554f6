package broker

import (
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// count adds the counts of a holder's front end to the statistics. ch is nil if they concern no
// channel, or one that has closed since.
func (a *attachment) count(ch *attachedChannel, c *link.Counts) {
	s := a.session
	s.uploads.Buffered.Store(c.Unfinished)
	if c.Socket != nil {
		s.countSocket(c.Socket)
		a.evictIfStalled(c.Socket)
	}
	meter := &s.meters.Publishes
	if ch != nil {
		meter = &ch.meter
		ch.publishes.published.Add(c.Published + c.WithConfirms)
		ch.publishes.answered.Add(c.Confirmed + c.Refused)
		ch.publishes.uncommitted.Store(c.Uncommitted)
	}
	s.stats.countOutcomes(meter, c)
}

// countAfterClose adds the counts of a session that has closed to the totals of its vhost.
func (l *leadership) countAfterClose(n *link.Notice) {
	if c := n.Counts; c != nil {
		totals := l.stats.totals.Of(protocols.Named(n.Protocol))
		l.ledger.CountLate(n.Number, totals, func(m *traffic.Meter) { l.stats.countOutcomes(m, c) })
	}
}

func (s *counters) countOutcomes(meter *traffic.Meter, c *link.Counts) {
	s.returned.Add(uint64(c.Returned))
	meter.Add(traffic.ConfirmRequested, int(c.WithConfirms))
	meter.Add(traffic.Confirm, int(c.Confirmed))
	meter.Add(traffic.ReturnUnroutable, int(c.Returned))
	meter.Add(traffic.DropUnroutable, int(c.Dropped))
}

// countSocket counts the traffic of a resumable session's socket. The caller holds the attachment's
// handling.
func (s *Session) countSocket(counts *link.Socket) {
	if s.meters.Socket() == nil {
		s.MeterSocket(new(traffic.Socket), nil)
	}
	socket := s.meters.Socket()
	socket.Meter.Add(traffic.Reads, int(counts.Reads))
	socket.Meter.Add(traffic.ReceivedBytes, int(counts.Received))
	socket.Meter.Add(traffic.Writes, int(counts.Writes))
	socket.Meter.Add(traffic.SentBytes, int(counts.Sent))
	socket.Reported.Store(counts.Pending)
}

// refuse ends a reported session that may not resume. If it is still recorded, no leader has
// reported it as closed, so refuse does.
func (a *attachment) refuse(state *link.SessionState, recorded bool, reason string) {
	loss := link.LostRefused
	switch reason {
	case reasonLate, reasonUnreachable:
		loss = link.LostLate
	case reasonNoReceipts:
		loss = link.LostReceipts
	}
	a.event(&link.Event{Kind: link.End, Reason: reason, Loss: loss})
	if !recorded || reason == reasonUnreachable { // the removal of the record may be in flight
		return
	}
	l := a.link.leadership
	s := l.unopenedSession(Client(state.Client), state.Vhost)
	s.ID, s.Connected = state.ID, state.Connected
	s.Client.Node = a.link.member.nodeID
	for i := range state.Channels {
		s.reportChannel(fsm.EventChannelClosed, state.Channels[i].Number)
	}
	s.reportConnection(fsm.EventConnectionClosed)
	l.ledger.CountClosed(l.stats.totals.Of(s.Client.protocol()), 1, len(state.Channels))
}
