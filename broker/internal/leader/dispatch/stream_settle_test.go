package dispatch

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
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

// The older consumer's node was late for an earlier leader, under which the other one became active.
func TestAdoptedCursorStaysWithTheConsumerThatHasDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReplayFixture(t, nil)
		f.publish(2, nil)
		f.call(fsm.PutCursor{Queue: f.d.queue.Number, Name: "c"})
		cursor, _ := f.env.Machine.Cursor(f.d.queue.Number, "c")
		resume := func(next uint64, unacked ...uint64) (*Consumer, *countingSink) {
			sink := &countingSink{t: t}
			c := &Consumer{Sink: sink, Dispatcher: f.d, Prefetch: 10}
			f.d.ResumeReader(c, ReaderState{Next: next, Cursor: "c", CursorNumber: cursor.Number}, unacked)
			NewWindow(new(sync.Mutex)).Add(c)
			for range unacked {
				c.UseCredit()
			}
			return c, sink
		}
		older, olderSink := resume(0)
		active, activeSink := resume(2, 1)
		f.d.Adopt([]*Consumer{older, active}, nil)
		time.Sleep(time.Second)
		if a, b := olderSink.seen.Load(), activeSink.seen.Load(); a != 0 || b != 1 {
			t.Errorf("the older consumer got %d messages and the active one %d, want 0 and 1", a, b)
		}
	})
}
