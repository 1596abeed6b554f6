package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The active consumer resumes when a higher-priority consumer leaves before taking over.
func TestActiveConsumerResumes(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: singleActive})
	first, high := w.channel(1), w.channel(2)
	first.Qos(10, false)
	w.consume(first, Consumer{Queue: "q", Tag: "first"})
	w.publish("q", "1")
	w.next("first", "1")
	w.consume(high, Consumer{Queue: "q", Tag: "high", Priority: 5})
	w.publish("q", "2")
	w.awaitNoCredit("q")
	check(t, high.Cancel(testContext(t), "high"))
	w.next("first", "2")
}

// When a message's retry delay has ended but no consumer has credit, the dispatcher waits without
// polling.
func TestDueRetryIsNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-delayed-retry-min": int64(3)})
		check(t, err)
		w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
		ch := w.channel(1)
		ch.Qos(1, false)
		w.consume(ch, Consumer{Queue: "q"})
		w.publish("q", "1", "2")
		check(t, ch.SettleTag(fsm.Return, w.next("", "1").Tag, false))
		second := w.next("", "2")
		time.Sleep(time.Second) // the first message becomes due
		synctest.Wait()
		info, _ := a.machine.Queue(1, "q")
		disp := a.broker.current.Load().existingDispatcher(info.Number)
		if again := disp.Probe().RetryDelay(); again != 0 {
			t.Errorf("got retry delay %v, want none", again)
		}
		check(t, ch.SettleTag(fsm.Acknowledge, second.Tag, false))
		w.next("", "1")
	})
}

func TestIdleReadAheadIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		w.declare(Queue{Name: "q", Durable: true})
		w.publish("q", "1", "2", "3")
		ch := w.channel(1)
		get := func(want string) {
			t.Helper()
			found, err := ch.Get(testContext(t), "q", true, func(d *Delivery, _ uint64) {
				if string(d.Message.Body) != want {
					t.Errorf("got %q, want %q", d.Message.Body, want)
				}
			})
			if !found || err != nil {
				t.Errorf("get: found %v, error %v; want a message", found, err)
			}
		}
		get("1")
		time.Sleep(3 * idleInterval)
		info, _ := a.machine.Queue(1, "q")
		disp := a.broker.current.Load().existingDispatcher(info.Number)
		disp.Probe().Lock()
		if disp.Probe().State().ReadAhead > 0 {
			t.Error("the idle dispatcher kept its read-ahead")
		}
		disp.Probe().Unlock()
		get("2")
	})
}
