package amqp_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const tenantsBudget = 4 << 20

// tenants is a cluster with the vhosts a and b, whose memory usage the test reports.
type tenants struct {
	*webtest.Cluster
	t     *testing.T
	via   *nodetest.Node // a follower
	admin webtest.Client
	used  atomic.Uint64
	log   nodetest.Log
	large amqp091.Table
}

func withTenants(t *testing.T, test func(t *testing.T, c *tenants)) {
	synctest.Test(t, func(t *testing.T) {
		c := &tenants{t: t, large: amqptest.Table(t, amqp091.Map{"pad": strings.Repeat("x", 100_000)})}
		c.Cluster = webtest.Start(t, c.log.Capture, func(config *server.Config) {
			config.AMQPAddr = config.Cluster.NodeID + ":5672"
			config.Broker.Watermarks = broker.Watermarks{MemoryUsed: c.used.Load, MaxMemory: tenantsBudget / 4 * 3, Budget: tenantsBudget}
		})
		c.AwaitFeatureLevel()
		c.via = c.Followers()[0]
		c.admin = c.Client("localhost", c.via).As(webtest.Root)
		c.admin.Must("PUT", "/api/vhosts/a", "")
		c.admin.Must("PUT", "/api/vhosts/b", "")
		test(t, c)
	})
}

func (c *tenants) connect(vhost string) *amqptest.Conn {
	conn := amqptest.On(c.t, c.Dial(c.via.AMQPAddr()))
	conn.Open(amqptest.Options{Vhost: vhost, Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return conn
}

func (c *tenants) largeBinding(n int) *amqp091.QueueBind {
	return &amqp091.QueueBind{Queue: "q", Exchange: "amq.direct", RoutingKey: fmt.Sprint(n), Arguments: c.large}
}

func noMemory(object string, topologyMiB, clientsMiB int) string {
	return fmt.Sprintf("no memory for another %s in vhost 'a', whose topology takes %d MiB and clients %d MiB; "+
		"delete or close unused objects, or raise --memory", object, topologyMiB, clientsMiB)
}

func TestVhostWithMostTopologyIsRefusedBeforeTheAlarm(t *testing.T) {
	withTenants(t, func(t *testing.T, c *tenants) {
		const fitting = 11 // of 200 KB each with a snapshot, in 54% of the budget
		a := c.connect("a").Channel(1)
		a.Queue("q")
		for n := range fitting {
			a.Call(c.largeBinding(n))
		}
		a.Refused(c.largeBinding(fitting), amqp091.PreconditionFailed, noMemory("declaration", 2, 0))
		b := c.connect("b").Channel(1)
		b.Queue("q")
		b.Call(c.largeBinding(0))

		a = c.connect("a").Channel(1)
		a.Call(c.largeBinding(0))
		a.Consume(a.Queue("q"), "tag")
		a.Call(&amqp091.BasicCancel{ConsumerTag: "tag"})
		a.Call(&amqp091.QueueDelete{Queue: "q"})
		a.Queue("q")
		a.Call(c.largeBinding(fitting))
	})
}

func TestVhostWithMostChannelsIsRefusedBeforeTheAlarm(t *testing.T) {
	withTenants(t, func(t *testing.T, c *tenants) {
		a := c.connect("a")
		for n := range uint16(1500) {
			a.Send(n+1, &amqp091.ChannelOpen{})
		}
		a.ReceiveClose(amqp091.NotAllowed, amqp091.ChannelOpenID, noMemory("channel", 0, 2))
		c.connect("b").Channel(1).Queue("q")
	})
}

func TestMemoryAlarmRefusesLargeObjectsAndNamesTheirVhost(t *testing.T) {
	withTenants(t, func(t *testing.T, c *tenants) {
		a := c.connect("a").Channel(1)
		a.Queue("q")
		a.Call(c.largeBinding(0))
		c.admin.PutUser("tenant", "management")
		c.AwaitConvergence()
		c.Await("readiness", func() bool { return strings.Contains(c.admin.Do("GET", "/api/healthchecks/node", "").Body, `"ok"`) })
		c.used.Store(tenantsBudget)
		c.Await("the alarm", func() bool { return c.log.Count("vhost=a kind=bindings") == 3 })

		a = c.connect("a").Channel(1)
		for _, m := range []amqp091.Method{c.largeBinding(1), &amqp091.QueueDeclare{Queue: "new", Durable: true, Arguments: c.large},
			&amqp091.ExchangeDeclare{Exchange: "new", Type: "direct", Arguments: c.large}, &amqp091.BasicConsume{Queue: "q", Arguments: c.large}} {
			a.Refused(m, amqp091.PreconditionFailed, "large arguments are refused during a memory alarm; try again when it has cleared")
		}
		a.Call(c.largeBinding(0))
		a.Bind(a.Queue("small"), "amq.topic", "#", nil)
		a.Consume("q", "tag")

		const holding = `bindings of vhost \"a\"`
		c.admin.Expect("GET", "/v1/problems", "", 200, holding)
		c.admin.Expect("GET", "/v1/cluster", "", 200, holding)
		reason, _ := c.Leader().Broker().Flow()
		for path, status := range map[string]int{"health/checks/alarms": 503, "health/checks/local-alarms": 503, "healthchecks/node": 200} {
			c.admin.Expect("GET", "/api/"+path, "", status, holding)
			reason += c.admin.As("tenant").Expect("GET", "/api/"+path, "", status, "memory").Body
		}
		if strings.Contains(reason, "vhost") {
			t.Errorf("other tenants are told %s", reason)
		}
	})
}

func TestVhostLimitsOnClientsSurviveALeaderChange(t *testing.T) {
	withTenants(t, func(t *testing.T, c *tenants) {
		for name, value := range map[string]int{"max-channels": 2, "max-consumers": 1, "max-topology-bytes": 50_000} {
			c.admin.Must("PUT", "/api/vhost-limits/a/"+name, fmt.Sprintf(`{"value":%d}`, value))
		}
		first, second := c.connect("a").Channel(1), c.connect("a").Channel(1)
		first.Queue("q")
		first.Refused(&amqp091.BasicConsume{Queue: "q", Arguments: c.large}, amqp091.PreconditionFailed,
			"vhost 'a' would exceed its max-topology-bytes (50000) with the 100009 bytes of this consumer's arguments or "+
				"properties; send fewer or raise the limit")
		first.Consume("q", "tag")
		c.admin.Expect("GET", "/api/vhosts/a", "", 200, `"topology_bytes":1537`)
		c.Leader().Kill()
		c.Leader()

		second.Refused(&amqp091.BasicConsume{Queue: "q"}, amqp091.PreconditionFailed,
			"vhost 'a' has reached its max-consumers (1); cancel a consumer or raise the limit")
		third := c.connect("a")
		third.Send(1, &amqp091.ChannelOpen{})
		third.ReceiveClose(amqp091.NotAllowed, amqp091.ChannelOpenID,
			"vhost 'a' has reached its max-channels (2); close a channel or raise the limit")
		b := c.connect("b").Channel(1)
		b.Consume(b.Queue("q"), "tag")

		first.Call(&amqp091.ChannelClose{})
		second.Consume("q", "tag")
		second.Call(&amqp091.BasicCancel{ConsumerTag: "tag"})
		c.connect("a").Channel(1).Consume("q", "tag")
	})
}
