package proposer

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const commitTime = 4 * time.Millisecond

// timedLog applies each entry of a proposer after commitTime.
type timedLog struct {
	*Proposer
	t     *testing.T
	stall atomic.Int64 // added to the next commit, in nanoseconds
}

func startTimedLog(t *testing.T) *timedLog {
	node, p, _ := startProposer(t, Options{})
	l := &timedLog{Proposer: p, t: t}
	go func() {
		for number := uint64(1); ; number++ {
			select {
			case <-node.entries:
				time.Sleep(commitTime + time.Duration(l.stall.Swap(0)))
				p.Applied(fsm.Applied{Term: 1, Number: number})
			case <-t.Context().Done():
				return
			}
		}
	}()
	return l
}

// publish returns the time until the confirm.
func (l *timedLog) publish(q *Queue) time.Duration {
	began := time.Now()
	if _, err := q.CallSubmission(l.t.Context(), Submission{Publish: fsm.Publish{Vhost: 1}, Size: 64}); err != nil {
		l.t.Error(err)
	}
	return time.Since(began)
}

func TestWaitingClientsShareEntries(t *testing.T) {
	for name, connections := range map[string]int{"own connections": 6, "channels of one connection": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const rounds = 200
				l := startTimedLog(t)
				var clients sync.WaitGroup
				var q *Queue
				for i := range 6 {
					if i < connections {
						q = l.NewQueue()
					}
					q := q
					clients.Go(func() {
						for range rounds {
							time.Sleep(time.Duration(i+1) * 100 * time.Microsecond)
							l.publish(q)
						}
					})
				}
				clients.Wait()
				if got := l.LastBatch(); got > rounds*11/10 {
					t.Errorf("%d rounds took %d entries", rounds, got)
				}
			})
		})
	}
}

func TestClientThatDoesNotReturnDelaysOneEntry(t *testing.T) {
	for stall, limit := range map[time.Duration]time.Duration{0: 2 * commitTime, time.Minute: maxLinger} {
		synctest.Test(t, func(t *testing.T) {
			l := startTimedLog(t)
			prompt, other := l.NewQueue(), l.NewQueue()
			for range 10 {
				if took := l.publish(prompt); took != commitTime {
					t.Fatalf("a lone publisher waited for %v, want %v", took, commitTime)
				}
			}
			l.stall.Store(int64(stall))
			go l.publish(prompt)
			synctest.Wait()
			if delay := l.publish(other) - stall - 2*commitTime; delay <= 0 || delay > limit {
				t.Errorf("after a stall of %v, the entry was delayed by %v, want up to %v", stall, delay, limit)
			}
			if took := l.publish(other); took != commitTime {
				t.Errorf("the next publish took %v, want %v", took, commitTime)
			}
		})
	}
}

// The reference is a proposer that cuts an entry as soon as none is in flight.
func TestIndependentArrivalsAreHardlyDelayed(t *testing.T) {
	for _, connections := range []int{1, 3, 60} {
		for _, perCommit := range []float64{0.3, 0.7, 1, 1.5, 3, 10} {
			t.Run(fmt.Sprintf("%d connections, %v arrivals per commit", connections, perCommit), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, random := startTimedLog(t), rand.New(rand.NewPCG(1, 1))
					queues := make([]*Queue, connections)
					for i := range queues {
						queues[i] = l.NewQueue()
					}
					var clients sync.WaitGroup
					var total atomic.Int64
					var now, cut, reference time.Duration
					for range 3000 {
						gap := time.Duration(random.ExpFloat64() / perCommit * float64(commitTime))
						time.Sleep(gap)
						now += gap
						if now > cut {
							cut = max(now, cut+commitTime)
						}
						reference += cut + commitTime - now
						q := queues[random.IntN(connections)]
						clients.Go(func() { total.Add(int64(l.publish(q))) })
					}
					clients.Wait()
					if ratio := float64(total.Load()) / float64(reference); ratio > 1.03 {
						t.Errorf("the mean latency is %.3f times the reference", ratio)
					}
				})
			})
		}
	}
}
