package proposer

import (
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/consumerlag"
)

const (
	// bulkUnconfirmed is the number of unconfirmed publishes from which a client may have to wait for
	// consumers. One with fewer cannot crowd them out, and probably cares about latency.
	bulkUnconfirmed = 32
	// bulkStreak is how many consecutive publishes must reach a queue for the next to be expected there.
	bulkStreak = 256
)

// destination is the message queue that a client keeps publishing to. Only DeliverResults writes it.
type destination struct {
	number   uint64
	streak   int
	governor atomic.Pointer[consumerlag.Governor] // nil below bulkStreak
}

// mayYield reports whether delaying the queue would delay only bulk publishes: no settlement, no caller
// that waits for them, and no other vhost that needs their memory. The caller holds mu.
func (q *Queue) mayYield() bool {
	p, taken := q.proposer, q.sent-uint64(len(q.items)-q.head)
	return q.unconfirmed >= bulkUnconfirmed && q.lastOther <= taken && q.watched == 0 &&
		p.bytes < p.options.MaxInFlight/2
}

// mustYield reports whether the queue's publishes wait for consumers. The caller holds mu.
func (q *Queue) mustYield() bool {
	g := q.destination.governor.Load()
	return g != nil && q.mayYield() && g.Holds(time.Now(), q.items[len(q.items)-1].since)
}

// noteDestinations reports the publishes of an applied entry to the governors of their queues.
func (p *Proposer) noteDestinations(pr *proposal, now time.Time) {
	results := pr.applied.Results
	for i, end := 0, min(len(pr.waiters), len(results)); i < end && p.options.Governor != nil; {
		first, w, number := i, &pr.waiters[i], results[i].Longest.Queue
		for i < end && pr.waiters[i].queue == w.queue && results[i].Longest.Queue == number {
			i++
		}
		if !w.yields {
			continue
		}
		d := &w.queue.destination
		if d.number != number {
			d.number, d.streak = number, 0
			d.governor.Store(nil)
		}
		if d.streak = min(d.streak+i-first, bulkStreak); d.streak == bulkStreak && d.governor.Load() == nil {
			d.governor.Store(p.options.Governor(number))
		}
		if g := d.governor.Load(); g != nil {
			g.Published(i-first, now)
		}
	}
}
