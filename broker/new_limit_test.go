package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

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
		check(t, ch.SettleTag(fsm.Return, 1, false)) // applied before the policy
		synctest.Wait()
		go func() {
			if _, err := w.session.PutPolicy(testContext(t), fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "all", Definition: definition}); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		check(t, ch.SettleTag(fsm.Return, 2, false)) // applied after it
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
