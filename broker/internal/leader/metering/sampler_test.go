package metering

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// samplerWithQueues returns a Sampler whose queues have one message each.
func samplerWithQueues(b *testing.B, queues int) *Sampler {
	var entry fsm.Batch
	entry.Begin(1, 0, 1, 0)
	for i := range queues {
		entry.Append(fsm.PutQueue{Vhost: 1, Name: fmt.Sprint(i)})
		entry.Append(&fsm.Publish{Vhost: 1, RoutingKey: fmt.Sprint(i)})
	}
	machine := fsm.New(fsm.Options{})
	if _, err := machine.Apply(1, 1, entry.Finish()); err != nil {
		b.Fatal(err)
	}
	return &Sampler{Machine: machine, Ledger: &Ledger{}, Heads: &Heads{}, History: &traffic.History{}, Term: 1,
		Clients: func(func(traffic.Kind, uint64, traffic.Values)) {},
		Queues: &Queues{Machine: machine, Clock: &proposer.Clock{},
			Dispatcher:  func(uint64) *dispatch.Dispatcher { return nil },
			Dispatchers: func() map[uint64]*dispatch.Dispatcher { return nil }}}
}

func liveHeapMiB() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// BenchmarkSample measures one sample with a full history, and the memory of that history.
func BenchmarkSample(b *testing.B) {
	for _, queues := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) {
			s, now := samplerWithQueues(b, queues), time.Now()
			for range 2 * traffic.QueueRetention / traffic.PeriodLength {
				now = now.Add(traffic.PeriodLength)
				s.Sample(now)
			}
			for b.Loop() {
				now = now.Add(traffic.Interval)
				s.Sample(now)
			}
			withHistory := liveHeapMiB()
			s.History = nil
			b.ReportMetric(withHistory-liveHeapMiB(), "history-MiB")
			runtime.KeepAlive(s)
		})
	}
}
