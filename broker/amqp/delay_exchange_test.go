package amqp_test

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// expectDrained removes a queue's ready messages and checks their bodies.
func expectDrained(ch *amqptest.Channel, queue string, want ...string) {
	ch.T.Helper()
	if got := ch.Drain(queue); !slices.Equal(got, want) {
		ch.T.Fatalf("queue %s holds %q, want %q", queue, got, want)
	}
}

// operate returns an operator's session on the leader.
func (e entryPoint) operate(t *testing.T) *broker.Session {
	s, err := e.leader.Operate(broker.Client{Protocol: "test"}, "/")
	noError(t, err)
	t.Cleanup(s.Close)
	return s
}

// With DelayByExchange, x-delay acts wherever a message reaches an x-delayed-message exchange, and
// nowhere else (field report 18).
func TestDelayByExchange(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		noError(t, e.operate(t).PutVhostSettings(t.Context(), "/", fsm.VhostSettings{DelayByExchange: true}))
		ch, tx := e.channel(), e.channel()
		now, late := ch.Queue("now"), ch.Queue("late")
		ch.Call(delayedExchange(ch, "delaying", "fanout"))
		ch.Call(delayedExchange(ch, "second", "fanout"))
		ch.BindExchange("second", "delaying", "")
		ch.Bind(late, "second", "", nil)
		ch.Bind(now, ch.Exchange("front", "fanout"), "", nil)
		ch.BindExchange("delaying", "front", "")
		ch.Call(exchangeWith(t, "unbound", "direct", amqp091.Map{"alternate-exchange": "delaying"}))
		ch.Declare(&amqp091.QueueDeclare{Queue: "dying", Durable: true,
			Arguments: table(t, amqp091.Map{"x-dead-letter-exchange": "delaying"})})
		tx.Call(&amqp091.TxSelect{})

		delay := withDelay(int16(5000))
		ch.PutWith("", now, "plain", delay)
		ch.PutWith("delaying", "", "direct", delay)
		ch.PutWith("front", "", "bound", delay)
		ch.PutWith("unbound", "", "alternate", delay)
		ch.PutWith("", "dying", "dead", delay)
		reject(ch, "dying")
		advance(time.Second)
		tx.PutWith("front", "", "transaction", delay)
		tx.Call(&amqp091.TxCommit{})
		for _, want := range []string{"plain", "bound", "transaction"} {
			if d := ch.MustGet(now); d.Text() != want || headers(ch, d)["x-delay"] != int16(5000) {
				t.Errorf("got %q with headers %v, want %q with x-delay unchanged", d.Text(), headers(ch, d), want)
			}
		}
		advance(3 * time.Second)
		expectDrained(ch, late)
		advance(3 * time.Second)
		for _, want := range [][2]string{{"direct", "delaying"}, {"bound", "front"}, {"alternate", "unbound"},
			{"dead", "delaying"}, {"transaction", "front"}} {
			if d := ch.MustGet(late); d.Text() != want[0] || d.Exchange != want[1] || headers(ch, d)["x-delay"] != int32(-5000) {
				t.Errorf("got %q from %q with headers %v, want %q with x-delay negated", d.Text(), d.Exchange, headers(ch, d), want)
			}
		}
		expectDrained(ch, now)
	})
}

// The negated header has 32 bits while it fits, whatever type was published (field report 19).
func TestNegatedDelayHasThePluginsType(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		ch := e.channel()
		ch.Call(delayedExchange(ch, "x", "fanout"))
		ch.Bind(ch.Queue("q"), "x", "", nil)
		values := []any{int8(100), uint8(100), int16(100), uint16(100), int32(100), uint32(100), int64(100), "100", 100.0}
		for _, value := range values {
			ch.PutWith("x", "", "", withDelay(value))
		}
		advance(time.Second)
		for _, value := range values {
			if got := headers(ch, ch.MustGet("q"))["x-delay"]; got != int32(-100) {
				t.Errorf("x-delay of type %T became %v of type %T, want int32(-100)", value, got, got)
			}
		}
	})
}

// A new exchange with the same name does not receive the old one's messages (field report 20).
func TestDelayedMessagesAreDeletedWithTheirExchange(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		ch := e.channel()
		q := ch.Queue("q")
		declare := func(x string) {
			m := delayedExchange(ch, x, "fanout")
			m.AutoDelete = true
			ch.Call(m)
			ch.Bind(q, x, "", nil)
		}
		for _, x := range []string{"deleted", "unbound", "kept"} {
			declare(x)
			ch.PutWith(x, "", "old "+x, withDelay(int32(2000)))
		}
		ch.Call(&amqp091.ExchangeDelete{Exchange: "deleted"})
		ch.Call(&amqp091.QueueUnbind{Queue: q, Exchange: "unbound"})
		declare("deleted")
		declare("unbound")
		ch.PutWith("deleted", "", "new", withDelay(int32(3000)))
		advance(5 * time.Second)
		expectDrained(ch, q, "old kept", "new")
	})
}

// Messages that fall due together arrive in order of due time, whichever exchange delayed them.
func TestDelaysOfSeveralExchangesKeepTheirOrder(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue("q")
		ch.Bind(q, "amq.direct", q, nil)
		bodies := []string{"1", "2", "3", "4"}
		for i, body := range bodies {
			ch.PutWith([]string{"", "amq.direct"}[i%2], q, body, withDelay(int32(1000)))
		}
		advance(2 * time.Second)
		expectDrained(ch, q, bodies...)
	})
}
