package holder

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

const (
	// socketInterval is how often the leader gets the traffic of a socket that is in use.
	socketInterval = time.Second
	// Finding those sockets means visiting all, so a holder skips an interval for each socketsPerInterval
	// of them. After maxSkipped, the leader's next sample would lack their traffic.
	socketsPerInterval = 10_000
	maxSkipped         = 4
	// maxLinkSilence is how long a silent link counts as up. It is twice a stream's ping interval.
	maxLinkSilence = 2 * time.Second
)

// stats holds the counters behind link.Stats.
type stats struct {
	sendingLate sync.Mutex // serializes the counts of closed sessions, which share lane 0
	skipped     int        // calls of meterSockets since its last visit; used only by Run

	mu     sync.Mutex // taken last
	values link.Stats
}

func (t *stats) countResume(sessions int, pause time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.values.Resumed += uint64(sessions)
	t.values.LastPause = pause
}

// countLoss counts sessions that could not resume. A cause that this release does not know counts as
// a refusal.
func (t *stats) countLoss(cause link.Loss, sessions int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cause != 0 {
		t.values.Lost[min(cause, link.LostRefused)] += uint64(sessions)
	}
}

// Stats implements link.Local.
func (h *Holder) Stats() link.Stats {
	h.stats.mu.Lock()
	s := h.stats.values
	h.stats.mu.Unlock()
	h.mu.RLock()
	u := h.served
	s.Held = len(h.sessions)
	h.mu.RUnlock()
	s.Linked = u != nil && !u.hasEnded() && time.Since(u.lastContact()) < maxLinkSilence
	return s
}

// socket is the network connection of a session.
type socket struct {
	meter   *traffic.Meter // what the leader has not been sent yet
	out     *connio.Outgoing
	pending atomic.Int64 // the last link.Socket.Pending
}

// MeterSocket is broker.Session.MeterSocket.
func (s *Session) MeterSocket(conn *traffic.Socket, out *broker.Outgoing) {
	s.socket.Store(&socket{meter: &conn.Meter, out: out})
	connio.SetWaits(out, &s.waits)
}

// meterSockets has the sessions send their counts if the leader's are out of date.
func (h *Holder) meterSockets() {
	if h.stats.skipped < min(h.Stats().Held/socketsPerInterval, maxSkipped) {
		h.stats.skipped++
		return
	}
	h.stats.skipped = 0
	for _, s := range h.list() {
		k := s.socket.Load()
		if s.waits.HasUntaken() || k != nil && (k.meter.Values() != traffic.Values{} || k.out.Buffered() > 0 || k.pending.Load() > 0) {
			h.outbox.countLater(&s.counters)
		}
	}
}

// take returns the socket's traffic and resets it. It returns nil for a nil socket.
func (k *socket) take() *link.Socket {
	if k == nil {
		return nil
	}
	v, pending := k.meter.Take(), int64(k.out.Buffered())
	k.pending.Store(pending)
	return &link.Socket{Reads: v[traffic.Reads], Received: v[traffic.ReceivedBytes], Writes: v[traffic.Writes],
		Sent: v[traffic.SentBytes], Pending: pending}
}
