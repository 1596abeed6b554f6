package broker

import (
	"sync"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// instantNode is a Node that reports every entry as applied as soon as it is proposed.
type instantNode struct {
	*testNode
	proposer *proposer
	number   uint64
}

func (s *instantNode) Propose(_ []byte, done func(error)) {
	s.number++
	done(nil)
	s.proposer.applied(fsm.Applied{Term: 1, Number: s.number})
}

// BenchmarkProposer measures a 256-byte publish from submission to result.
func BenchmarkProposer(b *testing.B) {
	const together = 64 // as a connection's reader submits them
	p := startInstantProposer(b)
	lane := p.newLane()
	batch := make([]submission, together)
	var results sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += together {
		for j := range batch {
			batch[j] = publishOf(&results)
		}
		results.Add(together)
		if err := lane.submit(b.Context(), true, batch...); err != nil {
			b.Fatal(err)
		}
	}
	results.Wait()
}

// BenchmarkProposerOfMany is BenchmarkProposer with one publish waiting in each of 5,000 queues.
func BenchmarkProposerOfMany(b *testing.B) {
	p := startInstantProposer(b)
	lanes := make([]*lane, 5000)
	for i := range lanes {
		lanes[i] = p.newLane()
	}
	var results sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += len(lanes) {
		results.Add(len(lanes))
		p.pause(b.Context())
		for _, l := range lanes {
			if err := l.submit(b.Context(), true, publishOf(&results)); err != nil {
				b.Fatal(err)
			}
		}
		p.resume()
		results.Wait()
	}
}

func startInstantProposer(b *testing.B) *proposer {
	broker := New(Config{})
	p := newProposer(&leadership{broker: broker, term: 1}, 0, &counters{})
	broker.Attach(&instantNode{proposer: p}, fsm.New(fsm.Options{}))
	var work sync.WaitGroup
	work.Go(p.run)
	work.Go(p.finish)
	b.Cleanup(func() {
		p.close()
		work.Wait()
	})
	return p
}

func publishOf(results *sync.WaitGroup) submission {
	s := submission{publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: body256}, done: CompleterFunc(func(fsm.Result) { results.Done() })}
	s.size = fsm.Size(&s.publish)
	return s
}

var body256 = make([]byte, 256)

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
