package amqp_test

import (
	"maps"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// durableQueue returns the declaration of a durable queue. kind is its x-queue-type, or "" for none.
func durableQueue(t *testing.T, queue, kind string, arguments amqp091.Map) *amqp091.QueueDeclare {
	all := amqp091.Map{}
	maps.Copy(all, arguments)
	if kind != "" {
		all["x-queue-type"] = kind
	}
	return &amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: table(t, all)}
}

// defaultTypeTest is a client of a follower, and an operator who changes the vhost's default type.
type defaultTypeTest struct {
	*amqptest.Channel
	t      *testing.T
	leader *broker.Broker
	admin  *broker.Session
}

func withDefaultType(t *testing.T, test func(*testing.T, *defaultTypeTest)) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		d := &defaultTypeTest{t: t, leader: c.Leader().Broker()}
		_, d.Channel = c.dial(c.Followers()[0])
		var err error
		if d.admin, err = d.leader.Operate(broker.Client{}, "/"); err != nil {
			t.Fatal(err)
		}
		defer d.admin.Close()
		test(t, d)
		c.AwaitConvergence()
	})
}

func (d *defaultTypeTest) setDefault(kind string) {
	d.t.Helper()
	if err := d.admin.PutVhostSettings(d.t.Context(), "/", fsm.VhostSettings{DefaultQueueType: kind}); err != nil {
		d.t.Fatal(err)
	}
}

// expectType declares a queue twice and checks its stored x-queue-type.
func (d *defaultTypeTest) expectType(m *amqp091.QueueDeclare, want string) {
	d.t.Helper()
	queue := d.Declare(m).Queue
	d.Declare(m)
	inspection, err := d.leader.Inspect(d.t.Context())
	if err != nil {
		d.t.Fatal(err)
	}
	row, _ := inspection.Queue(d.admin.Vhost, queue)
	if got, _ := amqp091.Table(row.Arguments).Lookup("x-queue-type"); string(got.Raw) != want {
		d.t.Errorf("queue %s has the type %q, want %q", queue, got.Raw, want)
	}
}

// Field report 12.
func TestDefaultQueueTypeQuorum(t *testing.T) {
	withDefaultType(t, func(t *testing.T, d *defaultTypeTest) {
		d.Declare(durableQueue(t, "older", "", nil))
		d.setDefault("quorum")
		for queue, kinds := range map[string][]string{"a": {"quorum", ""}, "b": {"", "quorum"}, "c": {"undefined", ""}} {
			for _, kind := range kinds {
				d.expectType(durableQueue(t, queue, kind, nil), "quorum")
			}
		}
		d.expectType(durableQueue(t, "older", "", nil), "")
		d.expectType(durableQueue(t, "explicit", "classic", nil), "classic")
		d.expectType(&amqp091.QueueDeclare{Queue: "transient"}, "classic")
		d.expectType(&amqp091.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true}, "classic")
		d.expectType(&amqp091.QueueDeclare{Queue: "exclusive", Durable: true, Exclusive: true}, "classic")
		d.expectType(&amqp091.QueueDeclare{Exclusive: true}, "classic")

		d.Refused(durableQueue(t, "p", "", amqp091.Map{"x-max-priority": int32(5)}), amqp091.PreconditionFailed,
			"invalid arg 'x-max-priority' for queue 'p' in vhost '/' of queue type "+
				"rabbit_quorum_queue (quorum is the vhost's default queue type)")
		d.Refused(durableQueue(t, "b", "classic", nil), amqp091.PreconditionFailed,
			"inequivalent arg 'x-queue-type' for queue 'b' in vhost '/': "+
				"received 'classic' but current is 'quorum'")
	})
}

// Field report 12: with the default type classic, a policy for quorum queues spares untyped ones.
func TestDefaultQueueTypeClassic(t *testing.T) {
	withDefaultType(t, func(t *testing.T, d *defaultTypeTest) {
		d.setDefault("classic")
		if _, err := d.admin.PutPolicy(t.Context(), fsm.PutPolicy{Name: "p", ApplyTo: "queues",
			Definition: table(t, amqp091.Map{"delivery-limit": int32(0)})}); err != nil {
			t.Fatal(err)
		}
		d.expectType(durableQueue(t, "q", "", nil), "classic")
		d.expectType(durableQueue(t, "q", "classic", nil), "classic")
		d.expectType(durableQueue(t, "mixed", "", amqp091.Map{"x-delivery-limit": int32(1)}), "")
		d.Put("", "q", "kept")
		for range 3 {
			d.Nack(d.MustGet("q").Tag, false, true)
		}
		d.setDefault("")
		d.expectType(durableQueue(t, "q", "", nil), "classic")
	})
}

// Field reports 13 and 14: RabbitMQ 3.10 and 4.2 accept each of these declarations.
func TestRecentArgumentsAreAcceptedAnywhere(t *testing.T) {
	t.Parallel()
	arguments := map[string][]any{
		"x-consumer-timeout":              {int32(3_600_000), int32(60_000), "soon", int32(-1), nil},
		"x-consumer-disconnected-timeout": {int32(5), true},
		"x-delayed-retry-type":            {"all", "failed"},
		"x-delayed-retry-min":             {int32(5), 15.0},
		"x-delayed-retry-max":             {int32(5), "5"},
		"x-stream-filter-size-bytes":      {int32(16), int32(32)},
	}
	eachWithNode(t, map[string]string{"none": "", "classic": "classic", "quorum": "quorum"}, func(t *testing.T, kind string) {
		ch := dial(t).Channel(1)
		plain := ch.Declare(durableQueue(t, name(t, "plain"), kind, nil)).Queue
		for argument, values := range arguments {
			for _, value := range values {
				queue := name(t, argument)
				ch.Declare(durableQueue(t, queue, kind, amqp091.Map{argument: value}))
				ch.Declare(durableQueue(t, queue, kind, amqp091.Map{argument: values[0]}))
				ch.Declare(durableQueue(t, queue, kind, nil))
				ch.Call(&amqp091.QueueDelete{Queue: queue})
				ch.Declare(durableQueue(t, plain, kind, amqp091.Map{argument: value}))
			}
		}
		ch.Declare(durableQueue(t, name(t, "located"), kind, amqp091.Map{"x-queue-leader-locator": "min-masters"}))
		if kind != "quorum" {
			ch.Declare(durableQueue(t, plain, kind, amqp091.Map{"x-delivery-limit": int32(5),
				"x-max-in-memory-length": int32(5), "x-queue-leader-locator": "balanced"}))
		}
	})
}

// Field report 13: the timeout acts, whichever way the client writes the number.
func TestConsumerTimeoutActsOnClassicQueue(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for suffix, timeout := range map[string]any{"integer": int32(1000), "text": "1000", "float": 1000.0} {
			queue := ch.Declare(durableQueue(t, name(t, suffix), "classic", amqp091.Map{"x-consumer-timeout": timeout})).Queue
			c.Fill(queue, "a")
			began := time.Now()
			ch.Consume(queue, suffix)
			ch.ExpectBodies("a")
			ch.ExpectClose(amqp091.PreconditionFailed, 0, "")
			ch.Reopen()
			if waited := time.Since(began); waited < time.Second {
				t.Errorf("%s: the consumer was cancelled after %v", suffix, waited)
			}
		}
	})
}

func TestHandshakeHasTheClusterName(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		admin, err := c.Leader().Broker().Operate(broker.Client{}, "")
		noError(t, err)
		defer admin.Close()
		if _, err := admin.PutParameter(t.Context(), "", "cluster_name", `"east"`); err != nil {
			t.Fatal(err)
		}
		c.AwaitConvergence() // a node announces the name that it has applied
		start := amqptest.On(t, c.Dial(c.Followers()[0].AMQPAddr())).Start()
		if got, _ := start.ServerProperties.Lookup("cluster_name"); string(got.Raw) != "east" {
			t.Errorf("cluster_name is %q, want east", got.Raw)
		}
	})
}
