package metering

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Sampler records the counts from which rates and histories are derived.
type Sampler struct {
	Machine *fsm.Machine
	Ledger  *Ledger
	Queues  *Queues
	Heads   *Heads
	// Clients passes the counts of every connection and channel to put.
	Clients func(put func(kind traffic.Kind, number uint64, v traffic.Values))
	History *traffic.History // the node's, which outlives this leadership
	Term    uint64

	Recorder traffic.Recorder
	period   openPeriod

	visited int // the objects of the last sample
}

// Run skips one sample for each objectsPerInterval objects, so that its share of the CPU does not grow
// with their number. An MQTT subscriber has four: a connection, a channel and two queues.
const (
	objectsPerInterval = 250_000
	maxSkipped         = 5
)

// Run samples the counts of all objects at regular intervals until ctx ends. The first
// sample is the baseline, so what the state counted before this leadership appears in no rate.
func (s *Sampler) Run(ctx context.Context) {
	for {
		s.Sample(time.Now())
		skipped := time.Duration(min(s.visited/objectsPerInterval, maxSkipped)) * traffic.Interval
		select {
		case <-time.After(traffic.NextSample(time.Now()) + skipped):
		case <-ctx.Done():
			return
		}
	}
}

// Sample takes one sample. It must not run concurrently with itself or with Run.
func (s *Sampler) Sample(now time.Time) {
	s.Recorder.Sample(now, s.collect)
	s.recordPeriod(now)
	s.Heads.expire(now)
}

// collect passes the values of every object to record.
func (s *Sampler) collect(record func(traffic.Key, *traffic.Values)) {
	began := time.Now()
	s.visited = 0
	var v traffic.Values // declared once, because it escapes to the heap
	put := func(kind traffic.Kind, number uint64, values traffic.Values) {
		v = values
		s.visited++
		record(traffic.Key{Kind: kind, Number: number}, &v)
	}
	s.Clients(put)
	total, machine := s.Total(), s.Machine
	idle := s.Queues.Dispatchers() // those of the queues that the scans have not visited
	var totalBacklog int64
	exists := map[uint64]bool{}
	for _, vhost := range machine.Vhosts() {
		exists[vhost.Number] = true
		sum, _ := s.Ledger.Vhost(vhost.Number)
		machine.ScanExchanges(vhost.Number, func(x fsm.ExchangeTraffic) {
			put(traffic.Exchange, x.Number, ExchangeValues(x))
		})
		var backlog int64
		machine.ScanQueues(vhost.Number, func(q fsm.QueueTraffic) {
			put(traffic.Queue, q.Number, s.Queues.values(q, idle[q.Number]))
			delete(idle, q.Number)
			sum[traffic.Ready] += v[traffic.Ready]
			sum[traffic.Unacked] += v[traffic.Unacked]
			if !q.Stream {
				backlog += v[traffic.Ready]
			}
		})
		put(traffic.Vhost, vhost.Number, sum)
		put(traffic.Backlog, vhost.Number, traffic.Values{traffic.Ready: backlog})
		totalBacklog += backlog
		total[traffic.Ready] += sum[traffic.Ready]
		total[traffic.Unacked] += sum[traffic.Unacked]
	}
	for number, d := range idle { // a queue that never had a message can still have had gets
		put(traffic.Queue, number, s.Queues.values(fsm.QueueTraffic{Number: number}, d))
	}
	put(traffic.Total, 0, total)
	put(traffic.Backlog, 0, traffic.Values{traffic.Ready: totalBacklog})
	s.Ledger.dropDeleted(exists, began)
}

// Total returns the counters of the whole cluster.
func (s *Sampler) Total() traffic.Values {
	v, churn := s.Ledger.total(), s.Machine.QueueChurn()
	v[traffic.QueuesDeclared] = int64(churn.Declared) + s.Ledger.redeclared.Load()
	v[traffic.QueuesCreated] = int64(churn.Created)
	v[traffic.QueuesDeleted] = int64(churn.Deleted)
	return v
}

// ExchangeValues returns the counts of an exchange.
func ExchangeValues(x fsm.ExchangeTraffic) traffic.Values {
	return traffic.Values{traffic.PublishIn: int64(x.In), traffic.PublishOut: int64(x.Out)}
}
