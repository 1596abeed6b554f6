package connio

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedPublishesStopOnlyTheirVhostsLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, limit = 1 << 20, 4 << 20
		budget := NewBudget(limit)
		budget.Partials = Partials{Limit: limit, IsShared: func() bool { return false }}
		publish := func(vhost string, blocked func()) {
			w := NewWaiting(budget)
			a := NewPartial(w, new(Outgoing), vhost, func() { t.Error("a client was closed for the node's delay") })
			for bytes := 0; bytes <= size; bytes += partialUnit {
				a.BeginRead(t.Context(), bytes)
				time.Sleep(time.Millisecond)
				a.EndRead()
			}
			w.add(size)
			a.BeginRead(t.Context(), 0)
			blocked()
			w.remove(size)
		}
		var clients sync.WaitGroup
		alarm := make(chan struct{})
		for range 100 {
			clients.Go(func() { publish("busy", func() { <-alarm }) })
		}
		time.Sleep(time.Minute)
		if budget.Used() > 2*limit {
			t.Errorf("blocked publishes hold %d bytes with a limit of %d", budget.Used(), limit)
		}
		other := "other"
		for i := 0; budget.reservedBy(other) != budget.reservedBy("busy"); i++ { // a name with the same hash
			other = strconv.Itoa(i)
		}
		if budget.queued.of(other) > 0 {
			t.Error("another vhost is charged")
		} else {
			publish(other, func() {})
		}
		close(alarm)
		clients.Wait()
		if len(budget.Partials.vhosts)+len(budget.queued.bytes) > 0 {
			t.Error("a vhost is still charged")
		}
	})
}
