package proposer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/consumerlag"
	"github.com/warrenmq/warren/fsm"
)

// publishTo completes n publishes of q, with results that name the given queues in turn.
func (f *tenants) publishTo(q *Queue, n int, queues ...uint64) {
	check(f.t, q.Submit(f.t.Context(), false, publishes(busyVhost, "", n, 0)...))
	pr := &proposal{}
	f.mu.Lock()
	for i := range f.cut(nil, pr) {
		pr.applied.Results = append(pr.applied.Results, fsm.Result{Longest: fsm.Backlog{Queue: queues[i%len(queues)]}})
	}
	f.mu.Unlock()
	f.noteDestinations(pr, time.Now())
	f.countAnswers(pr, time.Now())
	f.release(pr, nil)
}

func TestOnlyBulkPublishesToTheirQueueWaitForConsumers(t *testing.T) {
	const crowded, other = 1, 2
	bulk := publishes(busyVhost, "", bulkUnconfirmed, 0)
	for name, c := range map[string]struct {
		earlier []uint64
		next    []Submission
		watched int
		waits   bool
	}{
		"bulk":           {earlier: []uint64{crowded}, next: bulk, waits: true},
		"another queue":  {earlier: []uint64{other}, next: bulk},
		"several queues": {earlier: []uint64{other, crowded}, next: bulk},
		"few in flight":  {earlier: []uint64{crowded}, next: bulk[1:]},
		"awaited":        {earlier: []uint64{crowded}, next: bulk, watched: 1},
		"settlement":     {earlier: []uint64{crowded}, next: append(bulk, NewSubmission(&fsm.Settle{}, nil))},
		"scarce memory":  {earlier: []uint64{crowded}, next: publishes(busyVhost, "", bulkUnconfirmed, 16<<10)},
	} {
		synctest.Test(t, func(t *testing.T) {
			var governors [3]consumerlag.Governor
			f := &tenants{t: t, quietVhost: busyVhost + 1, Proposer: newTestProposer(Options{MaxInFlight: 1 << 20,
				Governor: func(queue uint64) *consumerlag.Governor { return &governors[queue] }})}
			defer f.Close()
			q, flood := f.submit(busyVhost), f.submit(busyVhost)
			f.publishTo(q, bulkStreak, c.earlier...)
			f.publishTo(flood, 2000, crowded)
			f.publishTo(flood, 2000, crowded)
			governors[crowded].Delivered(1000, false)
			<-time.After(time.Second)

			q.watched = c.watched
			check(t, q.Submit(t.Context(), false, c.next...))
			f.submit(f.quietVhost, bulk...)
			first, _ := f.next()
			if waits := first[busyVhost] == 0; waits != c.waits || first[f.quietVhost] != len(bulk) {
				t.Errorf("%s: the entry has these commands by vhost: %v", name, first)
			}
			<-time.After(time.Second)
			if second, _ := f.next(); first[busyVhost]+second[busyVhost] != len(c.next) {
				t.Errorf("%s: publishes still wait for consumers that have stopped", name)
			}
		})
	}
}
