package amqp_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// operatorSession is an operator's session on the test's node, like those of the management API.
type operatorSession struct {
	*testing.T
	session *broker.Session
}

func operator(t *testing.T) *operatorSession { return operatorOf(t, "/") }

func operatorOf(t *testing.T, vhost string) *operatorSession {
	t.Helper()
	if *against != "" {
		t.Skip("the test needs direct access to the node to set policies")
	}
	s, err := nodeOf(t).Broker().Operate(broker.Client{Protocol: "test"}, vhost)
	noError(t, err)
	t.Cleanup(s.Close)
	return &operatorSession{t, s}
}

// set applies a policy to the objects named name(t, suffix) and deletes it when the test ends.
func (p *operatorSession) set(suffix string, c fsm.PutPolicy, definition amqp091.Map) {
	p.Helper()
	c.Name, c.Pattern, c.Definition = name(p, suffix), "^"+name(p, suffix)+"$", table(p.T, definition)
	if c.ApplyTo == "" {
		c.ApplyTo = "all"
	}
	if _, err := p.session.PutPolicy(p.Context(), c); err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = p.session.DeletePolicy(context.WithoutCancel(p.Context()), c.Operator, c.Name) })
}

func TestPolicySetsAlternateExchange(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		byPolicy, byArgument := ch.Exchange(name(t, "policy's"), "fanout"), ch.Exchange(name(t, "argument's"), "fanout")
		q1, q2 := ch.Queue(name(t, "q1")), ch.Queue(name(t, "q2"))
		ch.Bind(q1, byPolicy, "", nil)
		ch.Bind(q2, byArgument, "", nil)
		plain, argued := ch.Exchange(name(t, "plain"), "direct"), name(t, "argued")
		ch.Call(&amqp091.ExchangeDeclare{Exchange: argued, Type: "direct", Arguments: table(t, amqp091.Map{"alternate-exchange": byArgument})})
		p.set("plain", fsm.PutPolicy{}, amqp091.Map{"alternate-exchange": byPolicy})
		p.set("argued", fsm.PutPolicy{ApplyTo: "exchanges"}, amqp091.Map{"alternate-exchange": byPolicy})
		ch.Put(plain, "none", "1")
		ch.Put(argued, "none", "2")
		ch.ExpectDepth(q1, 1)
		ch.ExpectDepth(q2, 1)
		noError(t, p.session.DeletePolicy(t.Context(), false, name(t, "plain")))
		ch.PutMandatory(plain, "none", "3")
		ch.Expect((&amqp091.BasicReturn{}).ID())
	})
}

func TestPolicyAndArgumentsAreMerged(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		ours, other := ch.Exchange(name(t, "ours"), "fanout"), ch.Exchange(name(t, "other"), "fanout")
		dead, wrong := ch.Queue(name(t, "dead")), ch.Queue(name(t, "wrong"))
		ch.Bind(dead, ours, "", nil)
		ch.Bind(wrong, other, "", nil)
		hour, shortTTL := int64(time.Hour/time.Millisecond), int64(50)
		p.set("long", fsm.PutPolicy{}, amqp091.Map{"message-ttl": hour, "dead-letter-exchange": other})
		p.set("short", fsm.PutPolicy{}, amqp091.Map{"message-ttl": shortTTL, "dead-letter-exchange": other})
		long := declareQueue(ch, "long", amqp091.Map{"x-message-ttl": shortTTL, "x-dead-letter-exchange": ours})
		short := declareQueue(ch, "short", amqp091.Map{"x-message-ttl": hour, "x-dead-letter-exchange": ours})
		ch.Put("", long, "1")
		ch.Put("", short, "2")
		await(ch, dead)
		await(ch, dead)
		ch.ExpectDepth(wrong, 0)
	})
}

func TestLowerOfPolicyAndArgumentLimitApplies(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		for suffix, lengths := range map[string][2]int64{"argument": {2, 5}, "policy": {5, 2}} {
			p.set(suffix, fsm.PutPolicy{}, amqp091.Map{"max-length": lengths[1]})
			q := declareQueue(ch, suffix, amqp091.Map{"x-max-length": lengths[0]})
			for i := range 4 {
				ch.Put("", q, fmt.Sprint(i))
			}
			ch.ExpectDepth(q, 2)
			if got := ch.Drain(q); !slices.Equal(got, []string{"2", "3"}) {
				t.Fatalf("%s: got %q, want [2 3]", suffix, got)
			}
		}
	})
}

// A length limit that a policy adds or lowers applies to the existing ready messages, but not to
// unacknowledged ones. Deleting the policy removes the limit.
func TestPolicyLimitAppliesToExistingMessages(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		for _, suffix := range []string{"dead", "q"} {
			ch.Call(&amqp091.QueueDelete{Queue: name(t, suffix)})
		}
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
		for i := range 20 {
			ch.Put("", q, fmt.Sprint(i))
		}
		other := c.Channel(2)
		other.Qos(2, false)
		other.Consume(q, "c")
		held := other.ExpectBodies("0", "1")
		p.set("q", fsm.PutPolicy{}, amqp091.Map{"max-length": int64(10)})
		ch.ExpectDepth(q, 10)
		ch.ExpectDepth(dead, 8)
		p.set("q", fsm.PutPolicy{}, amqp091.Map{"max-length": int64(3), "overflow": "drop-head"})
		ch.ExpectDepth(q, 3)
		ch.ExpectDepth(dead, 15)
		other.Ack(held[1].Tag, true)
		other.ExpectBodies("17", "18")
		other.Leave()
		ch.ExpectDepth(q, 3)
		noError(t, p.session.DeletePolicy(t.Context(), false, name(t, "q")))
		for i := range 20 {
			ch.Put("", q, fmt.Sprint(i))
		}
		ch.ExpectDepth(q, 23)
		p.set("q", fsm.PutPolicy{}, amqp091.Map{"max-length": int64(23), "overflow": "reject-publish"})
		ch.Confirm()
		if refused := put(ch, 0, "", q, "no", "no"); len(refused) != 2 {
			t.Fatalf("%d publishes were nacked, want 2", len(refused))
		}
	})
}

// A TTL that a policy adds or shortens applies only to later messages, which expire behind the others.
func TestPolicyTTLSparesExistingMessages(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		for suffix, arguments := range map[string]amqp091.Map{"K": {}, "Q": {"x-queue-type": "quorum"}, "limited": {"x-max-length": int64(1000)}} {
			dead := declareQueue(ch, suffix+"dead", nil)
			arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", dead
			q := declareQueue(ch, suffix, arguments)
			for i := range 300 {
				ch.Put("", q, fmt.Sprint(i))
			}
			other := c.Channel(2)
			other.Qos(2, false)
			other.Consume(q, "c")
			held := other.ExpectBodies("0", "1")
			p.set(suffix, fsm.PutPolicy{}, amqp091.Map{"message-ttl": int64(time.Hour / time.Millisecond)})
			ch.ExpectDepth(q, 298)
			p.set(suffix, fsm.PutPolicy{Operator: true}, amqp091.Map{"message-ttl": int64(0)})
			ch.Put("", q, "later")
			ch.ExpectDepth(dead, 1)
			other.Ack(held[0].Tag, false)
			other.ExpectBodies("2")
			other.Leave()
			ch.ExpectDepth(q, 299)
			ch.ExpectDepth(dead, 1)
		}
	})
}

// Deleting a TTL policy extends the life of existing messages, except those with their own
// expiration.
func TestDeletingPolicyLiftsTTL(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		shortTTL := int64(500)
		q, same := declareQueue(ch, "q", nil), declareQueue(ch, "same", amqp091.Map{"x-message-ttl": shortTTL})
		for {
			p.set("q", fsm.PutPolicy{}, amqp091.Map{"message-ttl": shortTTL})
			ch.PutWith("", q, "own", withTTL(time.Duration(shortTTL)*time.Millisecond))
			ch.Put("", q, "1")
			noError(t, p.session.DeletePolicy(t.Context(), false, name(t, "q")))
			if ch.Look(q).MessageCount > 0 {
				break // on a loaded machine the TTL may elapse first, so retry until it does not
			}
		}
		ch.Put("", same, "came later")
		ch.ExpectDepth(same, 0)
		ch.ExpectDepth(q, 1)
		if rest := ch.Drain(q); len(rest) != 1 || rest[0] != "1" {
			t.Fatalf("got %q, want [1]", rest)
		}
	})
}

func TestOperatorPolicyCapsUserPolicy(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		p := operator(t)
		hour, shortTTL := int64(time.Hour/time.Millisecond), int64(50)
		q := declareQueue(ch, "q", nil)
		p.set("q", fsm.PutPolicy{Priority: 9}, amqp091.Map{"message-ttl": hour, "delivery-limit": int64(7)})
		p.set("q", fsm.PutPolicy{Operator: true}, amqp091.Map{"message-ttl": shortTTL, "delivery-limit": int64(9)})
		ch.Put("", q, "1")
		ch.ExpectDepth(q, 0)
		info, _ := nodeOf(t).Broker().Inspect(t.Context())
		v, _ := info.Vhost("/")
		row, _ := info.Queue(v, q)
		m, err := amqp091.Table(row.Definition).Map()
		if err != nil || m["message-ttl"] != shortTTL || m["delivery-limit"] != int64(7) || row.Policy != q || row.OperatorPolicy != q {
			t.Fatalf("got effective definition %v from policies %q and %q, error %v", m, row.Policy, row.OperatorPolicy, err)
		}
	})
}

func TestPolicyExpiresQueues(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := declareQueue(ch, "q", nil)
		operator(t).set("q", fsm.PutPolicy{ApplyTo: "classic_queues"}, amqp091.Map{"expires": int64(100)})
		ch.ExpectGone(q)
	})
}
