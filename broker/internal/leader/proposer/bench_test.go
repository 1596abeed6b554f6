package proposer

import (
	"sync"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// instantNode is a Node that reports every entry as applied as soon as it is proposed.
type instantNode struct {
	proposer *Proposer
	number   uint64
}

func (s *instantNode) Propose(_ []byte, done func(error)) {
	s.number++
	done(nil)
	s.proposer.Applied(fsm.Applied{Term: 1, Number: s.number})
}

// BenchmarkProposer measures a 256-byte publish from submission to result.
func BenchmarkProposer(b *testing.B) {
	const together = 64 // as a connection's reader submits them
	p := startInstantProposer(b)
	q := p.NewQueue()
	batch := make([]Submission, together)
	var results sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += together {
		for j := range batch {
			batch[j] = publishOf(&results)
		}
		results.Add(together)
		if err := q.Submit(b.Context(), true, batch...); err != nil {
			b.Fatal(err)
		}
	}
	results.Wait()
}

// BenchmarkProposerOfMany is BenchmarkProposer with one publish waiting in each of 5,000 queues.
func BenchmarkProposerOfMany(b *testing.B) {
	p := startInstantProposer(b)
	queues := make([]*Queue, 5000)
	for i := range queues {
		queues[i] = p.NewQueue()
	}
	var results sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += len(queues) {
		results.Add(len(queues))
		p.Pause(b.Context())
		for _, q := range queues {
			if err := q.Submit(b.Context(), true, publishOf(&results)); err != nil {
				b.Fatal(err)
			}
		}
		p.Resume()
		results.Wait()
	}
}

func startInstantProposer(b *testing.B) *Proposer {
	node := &instantNode{}
	p := newTestProposer(Options{Node: node})
	node.proposer = p
	var work sync.WaitGroup
	work.Go(p.Run)
	work.Go(p.DeliverResults)
	b.Cleanup(func() {
		p.Close()
		work.Wait()
	})
	return p
}

func publishOf(results *sync.WaitGroup) Submission {
	s := Submission{Publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: body256},
		Done: CompleterFunc(func(fsm.Result) { results.Done() })}
	s.Size = fsm.Size(&s.Publish)
	return s
}

var body256 = make([]byte, 256)
