package metering

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Usage measures a queue and its unacknowledged messages, in time proportional to their number.
func (m *Queues) Usage(number uint64) fsm.QueueUsage {
	var unacked []fsm.Run
	if d := m.Dispatcher(number); d != nil {
		unacked = d.HeldRuns()
	}
	return m.Machine.QueueUsage(number, unacked)
}

// Age returns how long a queue's oldest ready message has waited, without intended delays. u is the
// queue's Usage. The result is 0 for a stream. It reads no file.
func (m *Queues) Age(number uint64, u *fsm.QueueUsage) time.Duration {
	if u.DeadLetterAt != 0 && m.onlyDelays(number) {
		return m.SinceArrival(u.DeadLetterAt)
	}
	return m.SinceArrival(u.ReadySince)
}

// MeasureAge is Age for a caller without the Usage.
func (m *Queues) MeasureAge(number uint64) time.Duration {
	u := m.Usage(number)
	return m.Age(number, &u)
}

// onlyDelays reports whether no client consumes a queue, so that its messages are meant to wait until
// their TTL dead-letters them. Gets are counted per leadership, so a new leader assumes the same of
// a queue that is only polled, until the next get.
func (m *Queues) onlyDelays(number uint64) bool {
	if q, _ := m.Machine.QueueByNumber(number); q.HadConsumer {
		return false
	}
	var counts traffic.Values
	if d := m.Dispatcher(number); d != nil {
		counts = d.Meter().Values()
	}
	return counts.Sum(traffic.Ack, traffic.GetNoAck) == 0
}
