package metering

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Queues measures queues by combining the replicated state with what their dispatchers know. Safe
// for concurrent use.
type Queues struct {
	Machine     *fsm.Machine
	Clock       *proposer.Clock
	Dispatcher  func(queue uint64) *dispatch.Dispatcher // nil if the queue has none
	Dispatchers func() map[uint64]*dispatch.Dispatcher  // a copy, by queue number
	Delivered   func(vhost string) uint64               // unacknowledged deliveries
}

// ReportedUnacked returns how many messages of q to report as unacknowledged, given how many were
// delivered. Messages that are claimed (reserved for a consumer) but not delivered yet are reported
// as ready, as long as the ready count stays within the queue's length limit.
func (m *Queues) ReportedUnacked(q fsm.QueueInfo, delivered uint64) uint64 {
	if q.Claimed <= delivered {
		return delivered
	}
	limit := m.Machine.Occupancy(q.Number).MaxLength
	if limit < 0 || q.Messages <= uint64(limit) {
		return delivered
	}
	return max(delivered, min(q.Claimed, q.Messages-uint64(limit)))
}

// VhostUnacked returns the sum of ReportedUnacked over a vhost's queues. It visits only those whose
// reported count can differ from their deliveries.
func (m *Queues) VhostUnacked(v fsm.VhostInfo) uint64 {
	sum := m.Delivered(v.Name)
	m.Machine.VisitOverLength(v.Number, func(q fsm.QueueInfo) {
		if d := m.Dispatcher(q.Number); d != nil {
			delivered, _ := d.Counts()
			sum += m.ReportedUnacked(q, delivered) - delivered
		}
	})
	return sum
}

// values returns the counts of a queue. d is its dispatcher, or nil if it has none.
func (m *Queues) values(q fsm.QueueTraffic, d *dispatch.Dispatcher) (v traffic.Values) {
	if d != nil {
		v = d.Traffic()
		info := fsm.QueueInfo{Number: q.Number, Messages: q.Messages, Claimed: q.Claimed}
		v[traffic.Unacked] = int64(min(m.ReportedUnacked(info, uint64(v[traffic.Unacked])), q.Messages))
	}
	v[traffic.Publish] = int64(q.Enqueued)
	v[traffic.Ready] = int64(q.Messages) - v[traffic.Unacked]
	return v
}

// Stream measures a stream. It returns nil for any other queue.
func (m *Queues) Stream(number uint64) *census.Stream {
	info, ok := m.Machine.Stream(number)
	if !ok {
		return nil
	}
	s := &census.Stream{FirstOffset: streamarg.Offset(info.First), NextOffset: streamarg.Offset(info.Next),
		StoredBytes: info.StoredBytes, Age: m.SinceArrival(info.FirstTime)}
	if d := m.Dispatcher(number); d != nil {
		s.Missed = d.Missed()
	}
	for _, c := range m.Machine.Cursors(number) {
		s.Cursors.Add(census.CursorSummary{Count: 1, MaxLag: c.Lag, MaxAge: m.SinceArrival(c.Oldest), Missed: c.Missed})
	}
	return s
}

// Cursors measures the cursors of a stream, sorted by name.
func (m *Queues) Cursors(stream uint64) []census.Cursor {
	var consumers map[string]int
	if d := m.Dispatcher(stream); d != nil && d.IsStream() {
		consumers = d.CursorConsumers()
	}
	cursors := m.Machine.Cursors(stream)
	list := make([]census.Cursor, len(cursors))
	for n, c := range cursors {
		list[n] = census.Cursor{Number: c.Number, Name: c.Name, Offset: streamarg.Offset(c.Next), Lag: c.Lag,
			Age: m.SinceArrival(c.Oldest), Missed: c.Missed, Consumers: consumers[c.Name]}
	}
	return list
}

// SinceArrival returns the age of a message that arrived at a time in Unix ms on the log's clock. The
// time 0 stands for no message.
func (m *Queues) SinceArrival(at int64) time.Duration {
	if at == 0 {
		return 0
	}
	return time.Duration(max(m.Clock.Now()-at, 0)) * time.Millisecond
}
