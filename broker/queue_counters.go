package broker

import (
	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/fsm"
)

// A queue's deliveries are counted per leadership, and its publishes since it was created. Metrics
// need both as the sum over this node's leaderships, so each leadership adds an offset.

// queueMetrics lists the counters of a queue.
var queueMetrics = [...]traffic.Metric{traffic.Publish, traffic.Deliver, traffic.DeliverNoAck, traffic.Get,
	traffic.GetNoAck, traffic.GetEmpty, traffic.Redeliver, traffic.Ack}

// queueCounters holds a value for each of queueMetrics, by queue number.
type queueCounters map[uint64][len(queueMetrics)]int64

// addTo adds the values of a queue to v.
func (c queueCounters) addTo(v *traffic.Values, number uint64) {
	for i, n := range c[number] {
		v[queueMetrics[i]] += n
	}
}

// set stores the values of a queue.
func (c queueCounters) set(number uint64, v *traffic.Values) {
	var row [len(queueMetrics)]int64
	for i, metric := range queueMetrics {
		row[i] = v[metric]
	}
	c[number] = row
}

// continueQueueCounters chooses the offsets with which each queue's counters continue from the end
// of this node's last leadership.
func (l *leadership) continueQueueCounters() {
	b := l.broker
	if l.queueOffsets, b.stats.queues = b.stats.queues, nil; l.queueOffsets == nil {
		l.queueOffsets = queueCounters{}
	}
	for _, vhost := range b.machine.Vhosts() {
		b.machine.ScanQueues(vhost.Number, func(q fsm.QueueTraffic) {
			v := traffic.Values{traffic.Publish: -int64(q.Enqueued)}
			l.queueOffsets.addTo(&v, q.Number)
			l.queueOffsets.set(q.Number, &v)
		})
	}
}

// saveQueueCounters keeps the counters of the existing queues for this node's next leadership.
func (l *leadership) saveQueueCounters() {
	b, saved, dispatchers := l.broker, queueCounters{}, l.dispatchersByQueue()
	for _, vhost := range b.machine.Vhosts() {
		b.machine.VisitQueues(vhost.Number, func(q fsm.QueueInfo) {
			var v traffic.Values
			_, known := l.queueOffsets[q.Number]
			if d := dispatchers[q.Number]; d != nil {
				v = d.Meter().Values()
			} else if !known && l.restoring.Load() { // its messages may come from the backup
				return
			}
			v[traffic.Publish] = int64(q.Next - 1)
			if l.queueOffsets.addTo(&v, q.Number); v != (traffic.Values{}) {
				saved.set(q.Number, &v)
			}
		})
	}
	b.stats.queues = saved
}
