package metering

import (
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// A queue's deliveries are counted per leadership, and its publishes since it was created. Metrics
// need both as the sum over this node's leaderships, so each leadership adds an offset.

// queueMetrics lists the counters of a queue.
var queueMetrics = [...]traffic.Metric{traffic.Publish, traffic.Deliver, traffic.DeliverNoAck, traffic.Get,
	traffic.GetNoAck, traffic.GetEmpty, traffic.Redeliver, traffic.Ack}

// QueueCounters holds a value for each of queueMetrics, by queue number.
type QueueCounters map[uint64][len(queueMetrics)]int64

// AddTo adds the values of a queue to v.
func (c QueueCounters) AddTo(v *traffic.Values, number uint64) {
	for i, n := range c[number] {
		v[queueMetrics[i]] += n
	}
}

// set stores the values of a queue.
func (c QueueCounters) set(number uint64, v *traffic.Values) {
	var row [len(queueMetrics)]int64
	for i, metric := range queueMetrics {
		row[i] = v[metric]
	}
	c[number] = row
}

// Offsets returns the offsets with which each queue's counters continue from the end
// of this node's last leadership. It reuses saved, which is the result of Save or nil.
func (m *Queues) Offsets(saved QueueCounters) QueueCounters {
	offsets := saved
	if offsets == nil {
		offsets = QueueCounters{}
	}
	for _, vhost := range m.Machine.Vhosts() {
		m.Machine.ScanQueues(vhost.Number, func(q fsm.QueueTraffic) {
			v := traffic.Values{traffic.Publish: -int64(q.Enqueued)}
			offsets.AddTo(&v, q.Number)
			offsets.set(q.Number, &v)
		})
	}
	return offsets
}

// Save returns the counters of the existing queues for this node's next leadership.
func (m *Queues) Save(offsets QueueCounters, restoring bool) QueueCounters {
	saved, dispatchers := QueueCounters{}, m.Dispatchers()
	for _, vhost := range m.Machine.Vhosts() {
		m.Machine.VisitQueues(vhost.Number, func(q fsm.QueueInfo) {
			var v traffic.Values
			_, known := offsets[q.Number]
			if d := dispatchers[q.Number]; d != nil {
				v = d.Meter().Values()
			} else if !known && restoring { // its messages may come from the backup
				return
			}
			v[traffic.Publish] = int64(q.Next - 1)
			offsets.AddTo(&v, q.Number)
			if v != (traffic.Values{}) {
				saved.set(q.Number, &v)
			}
		})
	}
	return saved
}
