package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestIdleQueuesSharingAPrefetchCountAddNoCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		ch := w.channel(1)
		ch.Qos(50, true)
		table, _ := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(1000)})
		for i := range 100 {
			w.declare(Queue{Name: fmt.Sprint("q", i), Durable: true, Arguments: table})
			w.consume(ch, Consumer{Queue: fmt.Sprint("q", i)})
		}
		time.Sleep(time.Second)
		before := a.broker.Stats()
		for range 100 {
			w.publish("q0", "x")
			d := w.next("", "")
			time.Sleep(5 * time.Millisecond)
			check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
			time.Sleep(5 * time.Millisecond)
		}
		if n := a.broker.Stats().Commands - before.Commands; n > 1000 {
			t.Errorf("100 messages took %d commands", n)
		}
	})
}

func TestManyLimitedQueuesShareOnePrefetchCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues = 20
		w := startNode(t, Config{}).connect()
		ch := w.channel(1)
		ch.Qos(1, true)
		table, _ := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(2)})
		for i := range queues {
			w.declare(Queue{Name: fmt.Sprint("q", i), Durable: true, Arguments: table})
			w.consume(ch, Consumer{Queue: fmt.Sprint("q", i)})
		}
		for i := range 10 * queues {
			w.publish(fmt.Sprint("q", i%queues), "x")
		}
		for range 3 * queues { // each queue keeps its limit plus the prefetch count
			check(t, ch.SettleTag(fsm.Acknowledge, w.next("", "").Tag, false))
		}
		time.Sleep(time.Second)
		if left := w.session.machine.Totals().Messages; left != 0 {
			t.Errorf("%d messages are left beyond the limits", left)
		}
	})
}
