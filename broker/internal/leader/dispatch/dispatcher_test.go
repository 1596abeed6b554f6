package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is the dispatcher of one queue on a log that commits immediately.
type fixture struct {
	t        testing.TB
	env      *Env
	d        *Dispatcher
	proposer *proposer.Proposer
	client   *proposer.Queue
	index    uint64
}

func newFixture(t testing.TB) *fixture { return newFixtureOf(t, fsm.PutQueue{}, nil) }

// newFixtureOf takes the queue's flags and arguments from declaration. files may be nil.
func newFixtureOf(t testing.TB, declaration fsm.PutQueue, files vfs.FS) *fixture {
	f := &fixture{t: t}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	machine, clock := fsm.New(fsm.Options{Observer: f, Files: files, Dir: "messages", BodyMemory: 1}), &proposer.Clock{}
	f.proposer = proposer.New(proposer.Options{
		Node: f, Machine: machine, Clock: clock, Pacer: flow.NewPacer(), Stats: &proposer.Stats{},
		Term: 1, EntryBytes: 1 << 20, MaxInFlight: 1 << 30,
		Fail:          func(err error) { t.Error(err) },
		BeforeResults: func(*fsm.Applied) {},
		AfterResults:  func(*fsm.Applied) {},
	})
	f.client = f.proposer.NewQueue()
	f.env = &Env{
		Machine: machine, Clock: clock, Outgoing: connio.NewBudget(1 << 30),
		System: f.proposer.NewSystemQueue(), Claims: f.proposer.NewPriorityQueue(),
		Consumers: new(atomic.Int64), Term: 1, Began: time.Now(), Ended: ctx.Done(),
		LeaseValid: func() bool { return true }, Go: work.Go,
	}
	work.Go(f.proposer.Run)
	work.Go(f.proposer.DeliverResults)
	t.Cleanup(func() {
		cancel()
		f.proposer.Close()
		work.Wait()
		_ = machine.Close()
	})
	declaration.Vhost, declaration.Name, declaration.Durable = 1, "q", true
	queue, _ := machine.QueueByNumber(f.call(declaration).Queue)
	f.d = New(f.env, queue)
	return f
}

func (f *fixture) Propose(entry []byte, done func(error)) {
	f.index++
	_, err := f.env.Machine.Apply(f.index, 1, entry)
	done(err)
}

func (f *fixture) Applied(a fsm.Applied) bool { return f.proposer.Applied(a) }

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) call(c fsm.Command) fsm.Result {
	f.t.Helper()
	r, err := f.client.Call(f.t.Context(), c)
	f.check(err)
	return r
}

func (f *fixture) publish(n int, body []byte) {
	for range n {
		f.client.Post(&fsm.Publish{Vhost: 1, RoutingKey: "q", Body: body})
	}
	f.check(f.client.Wait(f.t.Context()))
	f.d.Wake()
}

// join adds a consumer to a window and to the dispatcher.
func (f *fixture) join(w *Window, c *Consumer) (*testSink, error) {
	sink := &testSink{}
	c.Sink, c.Dispatcher = sink, f.d
	w.mu.Lock()
	w.Add(c)
	w.mu.Unlock()
	return sink, f.d.Join(f.t.Context(), c, func() {})
}

// want waits until the dispatcher is idle and compares a sink's deliveries so far.
func (f *fixture) want(sink *testSink, sequences ...uint64) {
	f.t.Helper()
	f.check(f.client.Wait(f.t.Context()))
	synctest.Wait()
	if !slices.Equal(sink.sequences, sequences) {
		f.t.Fatalf("got deliveries %v, want %v", sink.sequences, sequences)
	}
}

// testSink records the sequences that it receives.
type testSink struct {
	sequences []uint64
	deleted   bool
	writable  func() bool // nil means always
}

func (s *testSink) Writable() bool { return s.writable == nil || s.writable() }
func (s *testSink) QueueDeleted()  { s.deleted = true }
func (s *testSink) Deliver(m *fsm.Message, _ time.Duration) {
	s.sequences = append(s.sequences, m.Sequence)
}

func TestRequeuedMessagePrecedesLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.publish(3, nil)
		c := &Consumer{Prefetch: 1}
		sink, err := f.join(NewWindow(new(sync.Mutex)), c)
		f.check(err)
		f.want(sink, 1)
		f.d.Settle(f.client, fsm.Return, []*Consumer{c}, 1)
		f.want(sink, 1, 1)
		f.d.Settle(f.client, fsm.Acknowledge, []*Consumer{c}, 1)
		f.want(sink, 1, 1, 2)
	})
}

// A leader that is paused after checking its lease can apply its successor's entries before its
// leadership ends. The successor delivers those messages without the redelivered flag.
func TestMessagesOfALaterTermAreNotDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.publish(1, nil)
		w := NewWindow(new(sync.Mutex))
		sink, err := f.join(w, &Consumer{})
		f.check(err)
		f.want(sink, 1)
		var entry fsm.Batch
		entry.Begin(2, 0, f.env.Clock.Now(), 0)
		entry.Append(&fsm.Publish{Vhost: 1, RoutingKey: "q"})
		entry.Append(&fsm.Publish{Vhost: 1, RoutingKey: "q"})
		_, err = f.env.Machine.Apply(f.index+1, 2, entry.Finish())
		f.check(err)
		r, err := f.d.Get(t.Context(), w, func() bool { return false }, func(*fsm.Message, fsm.QueueInfo, uint64) {})
		if r.Found || err == nil {
			t.Errorf("a get returned %+v, %v; want an error", r, err)
		}
		f.d.Wake()
		f.want(sink, 1)
	})
}

func TestWindowLimitsAndRemovesConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var mu sync.Mutex
		w, first := NewWindow(&mu), &Consumer{}
		mu.Lock()
		w.SetLimit(2)
		w.UnlockAndClaim()
		one, err := f.join(w, first)
		f.check(err)
		two, err := f.join(w, &Consumer{})
		f.check(err)
		f.publish(4, nil)
		f.want(one, 1)
		f.want(two, 2)

		mu.Lock()
		w.Remove(first)
		w.SetLimit(0)
		w.UnlockAndClaim()
		f.want(one, 1)
		f.want(two, 2, 3, 4)
	})
}

func TestJoinErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		w := NewWindow(new(sync.Mutex))
		sink, err := f.join(w, &Consumer{Exclusive: true})
		f.check(err)
		if _, err := f.join(w, &Consumer{}); !errors.Is(err, ErrExclusive) {
			t.Errorf("beside an exclusive consumer: got %v, want ErrExclusive", err)
		}
		f.d.Close(true)
		if _, err := f.join(w, &Consumer{}); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
		synctest.Wait()
		if !sink.deleted || f.env.Consumers.Load() != 0 {
			t.Errorf("got deleted = %v and %d consumers, want true and 0", sink.deleted, f.env.Consumers.Load())
		}
	})
}

// The dispatchers of a fan-out all find a shared connection writable before the first one delivers.
func TestConnectionThatFillsAfterThePickGetsNoLargeMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		sink, err := f.join(NewWindow(new(sync.Mutex)), &Consumer{})
		f.check(err)
		f.want(sink)
		sink.writable = func() bool { return f.env.Outgoing.Reserved() == 0 }
		f.publish(1, make([]byte, 1<<20))
		f.want(sink)
	})
}
