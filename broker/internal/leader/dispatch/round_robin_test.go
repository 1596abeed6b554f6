package dispatch

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// idleConsumer returns a consumer with a prefetch count of 1 whose dispatcher does not run.
func idleConsumer(d *Dispatcher, w *Window) *Consumer {
	c := &Consumer{Sink: &testSink{}, Dispatcher: d, Prefetch: 1}
	w.Add(c)
	d.consumers.add(c)
	return c
}

func TestRoundRobinEqualsScanOfList(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	d, w := New(&Env{}, fsm.QueueInfo{}), NewWindow(new(sync.Mutex))
	var list []*Consumer
	next := 0
	for step := range 40_000 {
		growing := step/4000%2 == 0
		switch action, at := r.IntN(10), r.IntN(max(len(list), 1)); {
		case len(list) == 0 || action == 0 || action == 1 && growing:
			list = append(list, idleConsumer(d, w))
		case action <= 2:
			if !d.consumers.remove(list[at]) || d.consumers.remove(list[at]) {
				t.Fatalf("step %d: consumer %d was not removed exactly once", step, at)
			}
			if list = slices.Delete(list, at, at+1); next > at {
				next--
			}
		case action <= 6:
			if list[at].unacked > 0 {
				list[at].ReleaseCredit()
			}
		default:
			var want *Consumer
			for i := 0; i < len(list) && want == nil; i++ {
				if at := (next + i) % len(list); list[at].unacked == 0 {
					want, next = list[at], at+1
				}
			}
			if got := d.consumers.pick(); got != want {
				t.Fatalf("step %d: picked consumer %d, want %d", step, slices.Index(list, got), slices.Index(list, want))
			}
			if want != nil {
				d.consumers.advance(want)
				want.UseCredit()
			}
		}
	}
}

func TestUnparkWakesOnlyQueuesThatWaited(t *testing.T) {
	w := NewWindow(new(sync.Mutex))
	w.limit = 1
	counted := func(wakeUps *int) *Dispatcher {
		var d *Dispatcher
		d = New(&Env{Go: func(func()) { *wakeUps, d.loop = *wakeUps+1, connio.Worker{} }}, fsm.QueueInfo{})
		d.running.Store(true)
		return d
	}
	var waitingWakeUps, idleWakeUps int
	busy, waiting, idle := counted(new(int)), counted(&waitingWakeUps), counted(&idleWakeUps)
	holder, waiter := idleConsumer(busy, w), idleConsumer(waiting, w)
	idleConsumer(idle, w)
	for range 2 {
		holder.UseCredit()
		if waiting.consumers.pick() != nil {
			t.Fatal("picked a consumer of a full window")
		}
		holder.ReleaseCredit()
		if waitingWakeUps != 1 || idleWakeUps != 0 || waiting.consumers.pick() != waiter {
			t.Fatalf("the waiting queue got %d wake-ups and the idle one %d", waitingWakeUps, idleWakeUps)
		}
		waitingWakeUps = 0
	}
}
