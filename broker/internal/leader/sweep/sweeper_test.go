package sweep

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const maxUnwritten = 8 << 20

// fixture is a running Sweeper on a log that commits immediately. It has no consumers; the tests of
// package broker cover those.
type fixture struct {
	t        *testing.T
	machine  *fsm.Machine
	proposer *proposer.Proposer
	client   *proposer.Queue
	sweeper  *Sweeper
	index    uint64
	latency  atomic.Int64 // of a commit, in nanoseconds
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t}
	f.machine = fsm.New(fsm.Options{Observer: f})
	log, clock := slog.New(slog.DiscardHandler), &proposer.Clock{}
	var s *Sweeper
	f.proposer = proposer.New(proposer.Options{
		Node: f, Machine: f.machine, Clock: clock, Pacer: flow.NewPacer(), Stats: &proposer.Stats{},
		Term: 1, EntryBytes: 1 << 20, MaxInFlight: 1 << 30, MaxUnwritten: maxUnwritten,
		Fail:          func(err error) { t.Error(err) },
		BeforeResults: func(*fsm.Applied) {},
		AfterResults:  func(a *fsm.Applied) { s.Applied(a) },
	})
	f.client = f.proposer.NewQueue()
	s = New(Env{
		Machine: f.machine, Clock: clock, Logger: log, Flow: flow.New(log, flow.Watermarks{}, nil),
		System: f.proposer.NewSystemQueue(), Term: 1, Ended: t.Context().Done(),
		Dispatcher: func(uint64) *dispatch.Dispatcher { return nil },
	})
	f.sweeper = s
	var work sync.WaitGroup
	work.Go(f.proposer.Run)
	work.Go(f.proposer.DeliverResults)
	s.Start(t.Context(), work.Go)
	t.Cleanup(func() {
		f.proposer.Close()
		work.Wait()
	})
	return f
}

func (f *fixture) Propose(entry []byte, done func(error)) {
	<-time.After(time.Duration(f.latency.Load()))
	f.index++
	_, err := f.machine.Apply(f.index, 1, entry)
	done(err)
}

func (f *fixture) Applied(a fsm.Applied) bool { return f.proposer.Applied(a) }

func (f *fixture) call(c fsm.Command) {
	f.t.Helper()
	if _, err := f.client.Call(f.t.Context(), c); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) table(m amqp091.Map) []byte {
	f.t.Helper()
	table, err := amqp091.AppendMap(nil, m)
	if err != nil {
		f.t.Fatal(err)
	}
	return table
}

// wantAfter sleeps and then compares the length of a queue.
func (f *fixture) wantAfter(d time.Duration, queue string, want uint64) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if q, _ := f.machine.Queue(1, queue); q.Messages != want {
		f.t.Errorf("queue %s has %d messages, want %d", queue, q.Messages, want)
	}
}

func TestExpiredMessageIsDeadLettered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "dead"})
		f.call(fsm.PutQueue{Vhost: 1, Name: "q", Arguments: f.table(amqp091.Map{
			"x-message-ttl": int64(1000), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})})
		f.call(fsm.Publish{Vhost: 1, RoutingKey: "q"})
		f.wantAfter(900*time.Millisecond, "q", 1)
		f.wantAfter(100*time.Millisecond, "q", 0)
		f.wantAfter(0, "dead", 1)
	})
}

func TestDelayedMessageIsReleasedWhenDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "q"})
		properties, err := amqp091.AppendProperties(nil,
			&amqp091.Properties{Headers: amqp091.Map{"x-delay": int32(1000)}})
		if err != nil {
			t.Fatal(err)
		}
		f.call(fsm.Publish{Vhost: 1, RoutingKey: "q", Properties: properties})
		f.wantAfter(900*time.Millisecond, "q", 0)
		f.wantAfter(100*time.Millisecond, "q", 1)
	})
}

func TestLoweredLimitTrimsInSeveralSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "q"})
		for range 3 * trimStep {
			f.client.Post(&fsm.Publish{Vhost: 1, RoutingKey: "q"})
		}
		f.call(fsm.PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "queues",
			Definition: f.table(amqp091.Map{"max-length": int64(10)})})
		f.wantAfter(0, "q", 10)
	})
}

// Below LevelFullTrash, a retry would discard the dead letters, which a binding could still save until then.
func TestDeletionHastensTheRetryOnlyWithTheFullTrash(t *testing.T) {
	for level, want := range map[uint16]int{fsm.LevelFullTrash - 1: 1, fsm.LevelFullTrash: 0} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			for next := range level {
				f.call(fsm.RaiseFeatureLevel{Level: next + 1})
			}
			f.call(fsm.PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: f.table(amqp091.Map{
				"x-message-ttl": int64(1), "x-dead-letter-exchange": "amq.direct", "x-queue-type": "quorum",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})})
			f.call(fsm.Publish{Vhost: 1, RoutingKey: "q"})
			f.wantAfter(MinDeadLetterRetry/2, "q", 0)
			f.call(fsm.DeleteQueue{Vhost: 1, Name: "q"})
			f.wantAfter(MinDeadLetterRetry/4, "q", 0)
			if got := len(f.machine.DyingQueues()); got != want {
				t.Errorf("level %d: %d queues have dead letters, want %d", level, got, want)
			}
		})
	}
}
