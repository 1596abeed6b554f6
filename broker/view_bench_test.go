package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// BenchmarkView reads a queue of 100,000 messages of 256 bytes as a leader does: each is taken,
// held, and let go when it is settled.
func BenchmarkView(b *testing.B) {
	const messages = 100_000
	a := startNode(b, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true})
	all := make([]Publication, messages)
	for i := range all {
		all[i] = Publication{RoutingKey: "q", Body: make([]byte, 256)}
	}
	check(b, w.session.Publish(b.Context(), all, CompleterFunc(func(fsm.Result) {})))
	check(b, w.session.Settled(b.Context()))
	queue, _ := a.machine.Queue(1, "q")
	queue.Mark = messages + markStep // nothing has to be reserved
	l := &leadership{broker: a.broker, term: 1}
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; {
		v := newView(l, queue)
		v.mu.Lock()
		for ; i < b.N; i++ {
			m, ok := v.take()
			if !ok {
				break
			}
			v.unacked.add(m.Sequence)
			v.untrack(m.Sequence, fsm.Acknowledge)
		}
		v.mu.Unlock()
	}
}
