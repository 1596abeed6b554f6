package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/fsm"
)

// statistics holds what a leadership needs to report rates and histories. The zero value is empty.
type statistics struct {
	ledger
	heads   headTimestamps
	members memberList
}

// sampleTraffic samples the counts of all objects at regular intervals until ctx ends. The first
// sample is the baseline, so what the state counted before this leadership appears in no rate.
func (l *leadership) sampleTraffic(ctx context.Context) {
	for {
		l.statistics.recorder.Sample(time.Now(), l.collectTraffic)
		l.statistics.heads.expire(time.Now())
		select {
		case <-time.After(traffic.NextSample(time.Now())):
		case <-ctx.Done():
			return
		}
	}
}

// collectTraffic passes the values of every object to record.
func (l *leadership) collectTraffic(record func(traffic.Key, *traffic.Values)) {
	began := time.Now()
	var v traffic.Values // declared once, because it escapes to the heap
	put := func(kind traffic.Kind, number uint64, values traffic.Values) {
		v = values
		record(traffic.Key{Kind: kind, Number: number}, &v)
	}
	for _, s := range l.listSessions() {
		if socket := s.meters.socket.Load(); socket != nil {
			put(traffic.Connection, s.serial, socket.meter.Values())
		}
		for _, ch := range s.listChannels() {
			put(traffic.Channel, ch.serial, ch.values())
		}
	}
	total, machine := l.totalTraffic(), l.broker.machine
	idle := l.dispatchersByQueue() // those of the queues that the scans have not visited
	exists := map[uint64]bool{}
	for _, vhost := range machine.Vhosts() {
		exists[vhost.Number] = true
		sum, _ := l.statistics.vhost(vhost.Number)
		machine.ScanExchanges(vhost.Number, func(x fsm.ExchangeTraffic) {
			put(traffic.Exchange, x.Number, exchangeValues(x))
		})
		machine.ScanQueues(vhost.Number, func(q fsm.QueueTraffic) {
			put(traffic.Queue, q.Number, l.queueValues(q, idle[q.Number]))
			delete(idle, q.Number)
			sum[traffic.Ready] += v[traffic.Ready]
			sum[traffic.Unacked] += v[traffic.Unacked]
		})
		put(traffic.Vhost, vhost.Number, sum)
		total[traffic.Ready] += sum[traffic.Ready]
		total[traffic.Unacked] += sum[traffic.Unacked]
	}
	for number, d := range idle { // a queue that never had a message can still have had gets
		put(traffic.Queue, number, l.queueValues(fsm.QueueTraffic{Number: number}, d))
	}
	put(traffic.Total, 0, total)
	l.statistics.dropDeleted(exists, began)
}

func (l *leadership) dispatchersByQueue() map[uint64]*dispatch.Dispatcher {
	copied := map[uint64]*dispatch.Dispatcher{}
	visitInSteps(&l.mu, l.dispatchers, func(number uint64, d *dispatch.Dispatcher) { copied[number] = d })
	return copied
}

// totalTraffic returns the counters of the whole cluster.
func (l *leadership) totalTraffic() traffic.Values {
	v, churn := l.statistics.total(), l.broker.machine.QueueChurn()
	v[traffic.QueuesDeclared] = int64(churn.Declared)
	v[traffic.QueuesCreated] = int64(churn.Created)
	v[traffic.QueuesDeleted] = int64(churn.Deleted)
	return v
}

func exchangeValues(x fsm.ExchangeTraffic) traffic.Values {
	return traffic.Values{traffic.PublishIn: int64(x.In), traffic.PublishOut: int64(x.Out)}
}

// queueValues returns the counts of a queue. d is its dispatcher, or nil if it has none.
func (l *leadership) queueValues(q fsm.QueueTraffic, d *dispatch.Dispatcher) (v traffic.Values) {
	if d != nil {
		v = d.Traffic()
		info := fsm.QueueInfo{Number: q.Number, Messages: q.Messages, Claimed: q.Claimed}
		v[traffic.Unacked] = int64(min(l.reportedUnacked(info, uint64(v[traffic.Unacked])), q.Messages))
	}
	v[traffic.Publish] = int64(q.Enqueued)
	v[traffic.Ready] = int64(q.Messages) - v[traffic.Unacked]
	return v
}
