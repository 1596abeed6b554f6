package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// limit sets a policy that limits the queue "q" to n messages. It returns once the policy is
// submitted. The returned function waits until the policy is applied.
func (w *testClient) limit(n byte) (applied func()) {
	w.t.Helper()
	before := w.session.submissions.Position()
	done := make(chan error, 1)
	go func() {
		_, err := w.session.PutPolicy(testContext(w.t),
			fsm.PutPolicy{Name: "p", Pattern: "^q$", ApplyTo: "queues",
				Definition: []byte{10, 'm', 'a', 'x', '-', 'l', 'e', 'n', 'g', 't', 'h', 'b', n}})
		done <- err
	}()
	eventually(w.t, "the policy is submitted", func() bool { return w.session.submissions.Position() > before })
	return func() {
		w.t.Helper()
		check(w.t, <-done)
	}
}

// A new length limit drops no unacknowledged messages, even with a publish queued right behind the
// policy.
func TestNewLimitKeepsUnackedMessages(t *testing.T) {
	_, w, _ := startWithDeliveries(t, 5)
	p := w.session.leadership.proposer
	p.Pause(testContext(t))
	applied := w.limit(3)
	check(t, w.session.Publish(testContext(t), []Publication{{RoutingKey: "q", Body: []byte("6")}},
		CompleterFunc(func(fsm.Result) {})))
	p.Resume()
	applied()
	if n := w.messagesLeft(); n != 6 {
		t.Errorf("got %d messages, want 5 unacknowledged ones and 1 new one", n)
	}
}

// A get finds a message that was requeued while a length limit was being set.
func TestGetFindsMessageRequeuedDuringNewLimit(t *testing.T) {
	a, w, ch := startWithDeliveries(t, 2)
	check(t, ch.Cancel(testContext(t), "t"))
	p := w.session.leadership.proposer
	p.Pause(testContext(t))
	a.gate.Lock()
	applied := w.limit(100)
	p.Resume()
	eventually(t, "the policy is in an entry", func() bool {
		return p.QueuedBytes() == 0
	})
	now, cancel := context.WithCancel(t.Context())
	cancel()
	p.Pause(now)
	// This acknowledgement puts the client's submission queue ahead of the broker's.
	check(t, ch.SettleTag(fsm.Acknowledge, 1, false))
	a.gate.Unlock()
	applied()
	check(t, ch.SettleTag(fsm.Return, 2, false))
	p.Resume()
	for _, want := range []bool{true, false} {
		found, err := ch.Get(testContext(t), "q", false, func(*Delivery, uint64) {})
		check(t, err)
		if found != want {
			t.Fatalf("found %v, want %v", found, want)
		}
	}
}

func TestRequeueDuringANewLimitLosesNoCredit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefetch = 5
		a := startNode(t, Config{})
		w := a.connect()
		number := w.declareLimited(amqp091.Map{})
		ch := w.channel(1)
		ch.Qos(prefetch, false)
		w.consume(ch, Consumer{Queue: "q"})
		w.publish("q", "a", "b")
		time.Sleep(10 * time.Millisecond)
		definition, err := amqp091.AppendMap(nil, amqp091.Map{"max-length": int64(0), "overflow": "reject-publish"})
		check(t, err)
		a.latency.Store(int64(time.Millisecond))
		check(t, ch.SettleTag(fsm.Return, 1, false)) // this requeue is applied before the policy
		synctest.Wait()
		go func() {
			if _, err := w.session.PutPolicy(testContext(t),
				fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "all", Definition: definition}); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		check(t, ch.SettleTag(fsm.Return, 2, false)) // this requeue is applied after the policy
		time.Sleep(time.Second)
		check(t, ch.SettleTag(fsm.Acknowledge, 0, true))
		time.Sleep(time.Second)
		if o := a.machine.Occupancy(number); o.Messages != 0 {
			t.Errorf("%d messages were not redelivered", o.Messages)
		}
		if n := w.burst(2*prefetch, nil); n != prefetch {
			t.Errorf("%d messages were accepted, want %d", n, prefetch)
		}
	})
}
