package dispatch

import (
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// BenchmarkDispatch measures reading a queue of 100,000 messages of 256 bytes: each message is taken,
// tracked as unacknowledged and released.
func BenchmarkDispatch(b *testing.B) {
	const messages = 100_000
	f := newFixture(b)
	f.publish(messages, make([]byte, 256))
	queue, _ := f.env.Machine.QueueByNumber(f.d.queue.Number)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; {
		d := New(f.env, queue)
		d.marks.applied = runList{{From: 1, To: messages}} // so that no delivery writes to the log
		d.mu.Lock()
		for ; i < b.N; i++ {
			m, ok := d.take()
			if !ok {
				break
			}
			d.unacked.add(m.Sequence)
			d.untrack(m.Sequence, fsm.Acknowledge)
		}
		d.mu.Unlock()
	}
}

// BenchmarkPickAmongBlocked measures finding the one consumer among 5,000 that has credit.
func BenchmarkPickAmongBlocked(b *testing.B) {
	const consumers = 5000
	d := New(&Env{}, fsm.QueueInfo{Number: 1})
	var all []*Consumer
	for range consumers {
		c := &Consumer{Sink: &testSink{}, Dispatcher: d, Prefetch: 1, unacked: 1}
		NewWindow(new(sync.Mutex)).Add(c)
		d.consumers.add(c)
		all = append(all, c)
	}
	for i := 0; b.Loop(); i++ {
		c := all[i*2503%consumers]
		c.window.mu.Lock()
		c.ReleaseCredit()
		c.window.mu.Unlock()
		if d.consumers.pick() != c {
			b.Fatal("picked a consumer without credit")
		}
		d.consumers.advance(c)
		c.UseCredit()
	}
}

// BenchmarkAdopt measures the time from Adopt to the first delivery behind the adopted messages.
func BenchmarkAdopt(b *testing.B) {
	const consumers, each = 10_000, 100
	for name, arguments := range map[string]amqp091.Map{
		"plain": nil, "limited": {"x-max-length": int32(1 << 30)}, "groups": {"x-group-key": "g"},
	} {
		b.Run(name, func(b *testing.B) {
			f := newFixtureOf(b, fsm.PutQueue{Arguments: amqptest.Table(b, arguments)}, nil)
			f.publish(consumers*each+1, nil)
			for b.Loop() {
				f.d = New(f.env, f.d.queue)
				a := &adoption{fixture: f}
				for i := range uint64(consumers) {
					var held [each]uint64
					for j := range held {
						held[j] = i*each + uint64(j) + 1
					}
					a.add(&Consumer{Prefetch: each}, held[:]...)
				}
				sink := a.add(&Consumer{Prefetch: 1})
				f.d.Adopt(a.consumers, a.held)
				f.check(f.env.System.Barrier(b.Context()))
				f.check(f.d.Flush(b.Context()))
				if unacked, _ := f.d.Counts(); unacked != consumers*each+1 {
					b.Fatalf("got %d unacknowledged messages and the deliveries %v", unacked, sink.sequences)
				}
				f.d.Close(false)
			}
		})
	}
}
