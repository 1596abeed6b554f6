package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// pending is a published message that awaits its confirm.
type pending struct {
	sequence uint64
	sent     int64 // send time; the scheduled time if a rate is set
}

// openPublisher connects a publisher.
func (r *run) openPublisher(ctx context.Context, number int) (Publisher, error) {
	opening, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	return r.o.Protocol.Publisher(opening, fmt.Sprintf("warren bench publisher %d", number), r.topology.address(number), r.o.Window, r.o.Size)
}

// runPublisher publishes until the phase ends and then waits for the remaining confirms.
func (r *run) runPublisher(p Publisher, number int) {
	defer r.close(p)
	inFlight := make(chan pending, r.o.Window) // closed when the publisher stops sending
	slots := make(chan struct{}, r.o.Window)   // one token per unconfirmed message
	var confirms sync.WaitGroup
	confirms.Go(func() { r.awaitConfirms(p, uint64(number), inFlight, slots) })
	r.publish(p, uint64(number), inFlight, slots)
	confirms.Wait()
}

// share returns how many backlog messages a publisher sends. Without a backlog it is unlimited.
func (r *run) share(number uint64) uint64 {
	if r.o.Backlog == 0 {
		return math.MaxUint64
	}
	all, publishers := uint64(r.o.Backlog), uint64(r.o.Publishers)
	return (all + publishers - 1 - number) / publishers
}

// publish sends messages until the publishing phase ends or its share of the backlog is sent.
//
// With a rate, latency counts from each message's scheduled send time, which avoids coordinated
// omission when the cluster stalls. Without a rate, a message is sent as soon as the window allows.
func (r *run) publish(p Publisher, number uint64, inFlight chan<- pending, slots chan<- struct{}) {
	defer close(inFlight)
	body := make([]byte, r.o.Size)
	start := r.now()
	var interval float64 // nanoseconds between this publisher's messages
	if r.o.Rate > 0 {
		interval = 1e9 * float64(r.o.Publishers) / r.o.Rate
		start += int64(interval * float64(number) / float64(r.o.Publishers)) // Stagger the publishers.
	}
	random, intervals := rand.New(rand.NewPCG(1, number)), 0.0
	timer := time.NewTimer(0)
	defer timer.Stop()
	for sequence, end := uint64(0), r.share(number); sequence < end && r.publishing.Err() == nil; sequence++ {
		due := start + int64(interval*intervals)
		if r.o.RandomGaps {
			intervals += random.ExpFloat64()
		} else {
			intervals++
		}
		if interval > 0 {
			if ahead := due - r.now(); ahead > 0 {
				timer.Reset(time.Duration(ahead))
				select {
				case <-timer.C:
				case <-r.publishing.Done():
					return
				}
			}
		}
		select {
		case slots <- struct{}{}:
		case <-r.publishing.Done():
			return
		}
		sent := due
		if interval == 0 {
			sent = r.now()
		}
		ledger.Stamp{Run: r.id, Publisher: number, Sequence: sequence, Sent: sent}.Put(body)
		if err := p.Publish(r.publishing, body); err != nil {
			if r.publishing.Err() == nil {
				r.fail(err)
			}
			return
		}
		r.published.Add(1)
		inFlight <- pending{sequence, sent}
	}
}

// awaitConfirms collects the confirms in publish order and records their latency.
func (r *run) awaitConfirms(p Publisher, number uint64, inFlight <-chan pending, slots <-chan struct{}) {
	latencies := newHistogram()
	last := r.lastConfirm.Load() // initially the start of the phase
	for m := range inFlight {
		err := p.Confirmed(r.draining)
		<-slots
		if err != nil {
			if errors.Is(err, r.draining.Err()) {
				err = fmt.Errorf("still unconfirmed at the end of the run: %w", err)
			}
			r.fail(err)
			storeMax(&r.gap, r.now()-r.lastConfirm.Load())
			storeMax(&r.publisherGap, r.now()-last)
			continue
		}
		now := r.now()
		storeMax(&r.gap, now-r.lastConfirm.Swap(now))
		storeMax(&r.publisherGap, now-last)
		last = now
		_ = latencies.RecordValue((now - m.sent) / 1e3) // fails only for values above ten minutes
		r.confirmed.Add(1)
		for _, l := range r.ledgers {
			l.Confirmed(number, m.sequence)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.confirms.Merge(latencies)
}

// storeMax atomically raises maximum to n if n is larger.
func storeMax(maximum *atomic.Int64, n int64) {
	for {
		old := maximum.Load()
		if n <= old || maximum.CompareAndSwap(old, n) {
			return
		}
	}
}
