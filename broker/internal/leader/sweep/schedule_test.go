package sweep

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func (f *fixture) properties(p amqp091.Properties) []byte {
	f.t.Helper()
	b, err := amqp091.AppendProperties(nil, &p)
	if err != nil {
		f.t.Fatal(err)
	}
	return b
}

// entriesDuring sleeps and returns the number of log entries that were applied meanwhile.
func (f *fixture) entriesDuring(d time.Duration) uint64 {
	before, _ := f.machine.Hash()
	time.Sleep(d)
	synctest.Wait()
	after, _ := f.machine.Hash()
	return after - before
}

// Field report 27: deadlines that follow each other closely share log entries.
func TestSteadyDeadlinesShareEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "expiring"})
		f.call(fsm.PutQueue{Vhost: 1, Name: "released"})
		for ms := range 1000 {
			f.call(fsm.Publish{Vhost: 1, RoutingKey: "expiring",
				Properties: f.properties(amqp091.Properties{Expiration: fmt.Sprint(ms + 1)})})
			f.call(fsm.Publish{Vhost: 1, RoutingKey: "released",
				Properties: f.properties(amqp091.Properties{Headers: amqp091.Map{"x-delay": ms + 1001}})})
		}
		// A round's first command may get an entry of its own; the others arrive during its commit.
		const limit = 120 // two entries for each of about 50 rounds
		f.latency.Store(int64(time.Microsecond))
		if n := f.entriesDuring(time.Second + 2*maxPause); n > limit {
			t.Errorf("1000 messages expired in %d entries", n)
		}
		f.wantAfter(0, "expiring", 0)
		if n := f.entriesDuring(time.Second); n > limit {
			t.Errorf("1000 messages were released in %d entries", n)
		}
		f.wantAfter(maxPause, "released", 1000)
	})
}

func TestConsumedMessageLeavesNoRecurringWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "q"})
		q, _ := f.machine.Queue(1, "q")
		for _, expiration := range []string{"10", "3600000"} {
			f.call(fsm.Publish{Vhost: 1, RoutingKey: "q", Properties: f.properties(amqp091.Properties{Expiration: expiration})})
		}
		f.call(&fsm.Settle{Queue: q.Number, Kind: fsm.Acknowledge, Runs: []fsm.Run{{From: 1, To: 1}}})
		if n := f.entriesDuring(time.Minute); n > 1 {
			t.Errorf("got %d entries, want at most 1", n)
		}
		f.call(fsm.DeleteQueue{Vhost: 1, Name: "q"})
		time.Sleep(maxPause)
		if at := f.sweeper.expiry.earliest(); at != never {
			t.Errorf("the deleted queue is still scheduled at %d", at)
		}
	})
}

func TestPolicySetsDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.call(fsm.PutQueue{Vhost: 1, Name: "q"})
		f.call(fsm.Publish{Vhost: 1, RoutingKey: "q"})
		f.call(fsm.PutQueue{Vhost: 1, Name: "empty"})
		for _, ms := range []int{3_600_000, 50} {
			f.call(fsm.PutPolicy{Vhost: 1, Name: "p", Pattern: "empty", ApplyTo: "queues",
				Definition: f.table(amqp091.Map{"expires": ms})})
		}
		f.call(fsm.PutPolicy{Vhost: 1, Name: "ttl", Pattern: "q", ApplyTo: "queues",
			Definition: f.table(amqp091.Map{"message-ttl": 2000})})
		f.wantAfter(51*time.Millisecond, "q", 1)
		if _, ok := f.machine.Queue(1, "empty"); ok {
			t.Error("the unused queue outlived its shortened period")
		}
		f.wantAfter(3*time.Second, "q", 0)
	})
}

// A wake-up concerns only the queues that are due, also when the cluster clock runs fast.
func TestScheduleWakesOnlyForDueQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset time.Duration
		clock := &proposer.Clock{Offset: func() time.Duration { return offset }}
		offset = time.Hour
		s, deadline := newSchedule(), clock.Now()+60_000
		for queue := range uint64(1000) {
			s.add(queue, deadline+int64(queue)*1000)
		}
		ctx, cancel := context.WithCancel(t.Context())
		s.run(ctx, clock, func(_ context.Context, now int64, due []uint64) round {
			if len(due) != 1 || due[0] != 0 || now > deadline+2 {
				t.Errorf("got the queues %v, %d ms late", due, now-deadline)
			}
			cancel()
			return round{}
		})
	})
}
