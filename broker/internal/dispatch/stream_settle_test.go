package dispatch

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamarg"
	"github.com/warrenmq/warren/fsm"
)

func TestStreamDeliveriesPauseAtTheClientsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReplayFixture(t, nil)
		sink, unacked := &countingSink{t: t}, new(atomic.Int64)
		unacked.Store(MaxStreamUnacked - 1) // held by cancelled consumers
		c := &Consumer{Sink: sink, Dispatcher: f.d, Prefetch: 10, StreamUnacked: unacked}
		NewWindow(new(sync.Mutex)).Add(c)
		f.check(f.d.JoinStream(t.Context(), c, streamarg.Options{}, f.client, func() {}))
		expect := func(want uint64) {
			t.Helper()
			time.Sleep(time.Second)
			if got := sink.seen.Load(); got != want {
				t.Fatalf("%d deliveries, want %d", got, want)
			}
		}
		for range 2 {
			f.publish(1, nil)
			expect(1)
		}
		c.Reader.Settle(f.client, fsm.Acknowledge, nil, 1)
		expect(2)
	})
}
