package broker

import (
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// TrafficSummary is one sample of a backlog, its message rates and the confirm latency.
type TrafficSummary = traffic.Summary

// TrafficSummary returns the latest sample. It is zero unless this node leads and has measured rates.
func (b *Broker) TrafficSummary() TrafficSummary {
	l := b.serving()
	if l == nil {
		return TrafficSummary{}
	}
	s := l.sampler.Recorder.Summary(time.Now())
	for _, confirms := range b.stats.log.Confirm.Samples(time.Now()) {
		if confirms.End.UnixMilli() == s.Timestamp {
			s.P50Seconds, s.P99Seconds = float32(confirms.P50.Seconds()), float32(confirms.P99.Seconds())
		}
	}
	return s
}

// startMetering starts to count a new session's traffic.
func (s *Session) startMetering(ledger *metering.Ledger) {
	isNew := s.countsAsOpened()
	ledger.OpenSession(&s.meters, s.Vhost.Number, s.Connected, s.stats.totals.Of(s.Client.protocol()), isNew)
	if isNew {
		s.stats.connectionsOpened.Add(1)
	}
}

// sampleClients is metering.Sampler.Clients.
func (l *leadership) sampleClients(put func(traffic.Kind, uint64, traffic.Values)) {
	for _, s := range l.listSessions() {
		if socket := s.meters.Socket(); socket != nil {
			put(traffic.Connection, s.serial, socket.Values())
		}
		for _, ch := range s.listChannels() {
			put(traffic.Channel, ch.serial, ch.values())
		}
	}
}

// countsAsOpened reports whether what the session opens now is new to its client.
func (s *Session) countsAsOpened() bool { return !s.operator && !s.resuming.Load() }

// countsAsClosed reports whether what the session closes now is closed for its client. A resumable
// connection outlives the leadership.
func (s *Session) countsAsClosed() bool {
	return !s.operator && (s.Client.Node == "" || s.leadership.context.Err() == nil)
}

// MeterSocket adds the counts of the session's network connection to the statistics. out is the
// connection's output buffer. A front end calls it for each connection, before it can call Close.
func (s *Session) MeterSocket(socket *traffic.Socket, out *Outgoing) {
	s.meters.SetSocket(&metering.Socket{Meter: &socket.Meter, Out: out})
	connio.SetWaits(out, &s.waits)
}

// countPublishes counts messages that the session submits.
func (s *Session) countPublishes(n int) {
	s.stats.publishes.Add(uint64(n))
	s.meters.Publishes.Add(traffic.Publish, n)
}

// publishCounts holds what only a channel's front end knows about its publishes. They are not part
// of the channel's meter, because the vhost receives the session's count of publishes.
type publishCounts struct {
	published   atomic.Int64
	answered    atomic.Int64 // the part of traffic.ConfirmRequested that was confirmed or refused
	uncommitted atomic.Int64
}

// CountPublishes counts n messages that the client has published outside a transaction.
// needConfirms is whether CountConfirms will report their outcome.
func (ch *Channel) CountPublishes(n int, needConfirms bool) {
	ch.publishes.published.Add(int64(n))
	if needConfirms {
		ch.meter.Add(traffic.ConfirmRequested, n)
	}
}

// CountConfirms counts the publishes whose outcome the client is told.
func (ch *Channel) CountConfirms(confirmed, refused int) {
	ch.meter.Add(traffic.Confirm, confirmed)
	ch.publishes.answered.Add(int64(confirmed + refused))
}

// CountUnroutable counts a message that reached no queue, and was either returned or dropped.
func (ch *Channel) CountUnroutable(returned bool) {
	if returned {
		ch.session.stats.returned.Add(1)
		ch.meter.Add(traffic.ReturnUnroutable, 1)
	} else {
		ch.meter.Add(traffic.DropUnroutable, 1)
	}
}

// SetUncommitted records the number of publishes in the channel's open transaction.
func (ch *Channel) SetUncommitted(publishes int) { ch.publishes.uncommitted.Store(int64(publishes)) }

// values returns the channel's counts.
func (ch *Channel) values() traffic.Values {
	v := ch.meter.Values()
	v[traffic.Publish] = ch.publishes.published.Load()
	return v
}

// unconfirmed returns the number of publishes that await their confirm.
func (ch *Channel) unconfirmed() int {
	answered := ch.publishes.answered.Load()
	return int(max(ch.meter.Values()[traffic.ConfirmRequested]-answered, 0))
}
