package resume

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// provocations has the cases of TestErrorsPage, in the order of the page.
var provocations = map[string]provocation{
	"inequivalent arg": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "orders", 0, nil)
		ch.Send(&amqp091.QueueDeclare{Queue: "orders"})
	}),
	"invalid arg":      byDeclaration(amqp091.Map{"x-overflow": "reject"}),
	"invalid property": byDeclaration(amqp091.Map{"x-queue-type": "quorum"}),
	"no queue":         byRequests(func(_ *testCluster, ch *amqptest.Channel) { ch.Send(&amqp091.BasicGet{Queue: "orders"}) }),
	"no exchange":      byRequests(func(_ *testCluster, ch *amqptest.Channel) { ch.Put("events", "", "m") }),
	"locked queue": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		c.connect().Declare(&amqp091.QueueDeclare{Queue: "orders", Exclusive: true})
		ch.Send(&amqp091.QueueDeclare{Queue: "orders", Exclusive: true})
	}),

	"unknown delivery tag": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "orders", 1, nil)
		ch.MustGet("orders")
		ch.Ack(1, false)
		ch.Ack(1, false)
	}),
	"timed out": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "orders", 1, amqp091.Map{"x-consumer-timeout": int32(1000)})
		subscribe(ch, "orders", 1, "1")
	}),
	"in exclusive use": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		c.connect().ConsumeWith(&amqp091.BasicConsume{Queue: ch.Queue("orders"), Exclusive: true})
		ch.Send(&amqp091.BasicConsume{Queue: "orders"})
	}),
	"prefetch count": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "log", 0, amqp091.Map{"x-queue-type": "stream"})
		ch.Send(&amqp091.BasicConsume{Queue: "log"})
	}),
	"basic.get not supported": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "log", 0, amqp091.Map{"x-queue-type": "stream"})
		ch.Send(&amqp091.BasicGet{Queue: "log"})
	}),
	"automatic acknowledgement": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "log", 0, amqp091.Map{"x-queue-type": "stream"})
		ch.Send(&amqp091.BasicQos{PrefetchCount: 1})
		ch.Send(&amqp091.BasicConsume{Queue: "log", NoAck: true})
	}),
	"NO_ROUTE": byRequests(func(_ *testCluster, ch *amqptest.Channel) { ch.PutMandatory("", "orders", "m") }),
	"basic.nack": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		ch.Confirm()
		publishToFullQueue(ch)
	}),
	"partial tx completion": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		ch.Call(&amqp091.TxSelect{})
		publishToFullQueue(ch)
		ch.Send(&amqp091.TxCommit{})
	}),

	"Login was refused": onConnection(func(c *testCluster) *amqptest.Conn {
		conn := c.dialHolder()
		conn.Start()
		conn.SendStartOk(amqptest.Options{Response: "\x00guest\x00wrong"})
		return conn
	}),
	"vhost shop": onConnection(func(c *testCluster) *amqptest.Conn { return c.beginOpen("", "shop") }),
	"access to vhost": onConnection(func(c *testCluster) *amqptest.Conn {
		c.addAlice()
		c.administer(func(s *broker.Session) error { return s.DeletePermission(c.t.Context(), "/", "alice") })
		return c.beginOpen("\x00alice\x00secret", "/")
	}),
	"no configure permission": withoutPermissions(func(ch *amqptest.Channel) { ch.Send(&amqp091.QueueDeclare{Queue: "orders"}) }),
	"no write permission":     withoutPermissions(func(ch *amqptest.Channel) { ch.Put("", "orders", "m") }),

	": connection limit": onConnection(func(c *testCluster) *amqptest.Conn {
		c.forbid("max-connections")
		return c.beginOpen("", "/")
	}),
	"user connection limit": onConnection(func(c *testCluster) *amqptest.Conn {
		c.addAlice()
		c.administer(func(s *broker.Session) error {
			return s.PutLimit(c.t.Context(), fsm.PutLimit{User: "alice", Name: "max-connections"})
		})
		return c.beginOpen("\x00alice\x00secret", "/")
	}),
	"max-channels": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		c.forbid("max-channels")
		ch.Conn.Send(2, &amqp091.ChannelOpen{})
	}),
	"max-consumers": beyondLimit("max-consumers", &amqp091.BasicConsume{Queue: "orders"}),
	"queue limit":   beyondLimit("max-queues", &amqp091.QueueDeclare{Queue: "another"}),
	"max-bindings":  beyondLimit("max-bindings", &amqp091.QueueBind{Queue: "orders", Exchange: "amq.direct"}),
	"reserved for others": onConnection(func(c *testCluster) *amqptest.Conn {
		for range 7 {
			c.connect()
		}
		return c.beginOpen("", "/")
	}, func(config *server.Config) { config.Broker.MaxSockets = 8 }),
	"configured max size": byRequests(func(_ *testCluster, ch *amqptest.Channel) { announce(ch, "orders", 1001) },
		func(config *server.Config) { config.AMQP.MaxMessage = 1000 }),
	"memory budget": byRequests(func(_ *testCluster, ch *amqptest.Channel) { announce(ch, "orders", maxMessage+1) }, smallBudgets),
	"transaction too large": byRequests(func(_ *testCluster, ch *amqptest.Channel) {
		ch.Call(&amqp091.TxSelect{})
		for range fsm.MaxTransactionOperations + 1 {
			ch.Put("", "orders", "")
		}
	}),
	"no memory for another": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		c.connectOtherVhost()
		declareLargeQueues(ch, 30)
	}, usesMemory(0)),
	"during a memory alarm": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		c.await("the alarm", func() bool { return c.leader().Broker().Stats().Blocked })
		declareLargeQueues(ch, 1)
	}, usesMemory(tinyBudget)),
	"cannot buffer": provokeFullSpool,

	"'shutdown'":               byRequests(func(c *testCluster, _ *amqptest.Channel) { c.check(c.Stop(c.nodes[third])) }),
	"no contact with a leader": byRequests(func(c *testCluster, _ *amqptest.Channel) { c.isolate(third) }),
	"the cluster has no leader": onConnection(func(c *testCluster) *amqptest.Conn {
		c.isolate(third)
		c.pass(20 * time.Second)
		return c.beginOpen("", "/")
	}),
	"has not begun to serve": func(t *testing.T, check func(string)) {
		whileLeaderStarts(t, time.Hour, func(_ *nodetest.Cluster, channels []*amqptest.Channel) { check(nextError(channels[0].Conn)) })
	},
	"install a snapshot": func(t *testing.T, check func(string)) {
		whileLeaderAwaitsSnapshot(t, func(_ *testing.T, s *snapshotWaitTest) { check(nextError(s.conns[0])) })
	},
	"too late": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		queueOf(ch, "orders", 1, nil)
		ch.MustGet("orders")
		c.isolate(third)
		c.transferTo(newLeader)
		c.awaitServing()
		c.Net.Heal()
	}),
	"lost contact": provokeRefusedRaftPort,
	"cannot tell": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		other := c.connectTo(oldLeader)
		c.isolate(third)
		ch.Send(&amqp091.QueueDeclare{Queue: "orders"})
		// The next leader restarts from a snapshot, which has no results of earlier requests.
		for range 30 {
			other.Put("", "nowhere", strings.Repeat("x", 100<<10))
			c.pass(50 * time.Millisecond)
		}
		c.Crash(c.nodes[newLeader], 0)
		c.start(c.nodes[newLeader])
		c.Crash(c.nodes[oldLeader], 0)
		c.Net.Heal()
	}, func(config *server.Config) {
		config.Cluster.SegmentBytes, config.Cluster.SnapshotBytes = 64<<10, 128<<10
	}),
	"while the leader changed": byRequests(func(c *testCluster, _ *amqptest.Channel) {
		rows, err := c.leader().Broker().Connections()
		c.check(err)
		c.cut(oldLeader, third)
		c.check(c.leader().Broker().CloseSession(rows[0].Name, "closed for a test"))
		c.pass(inFlight)
		c.crashLeader()
	}),
	"made no progress": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		announce(ch, ch.Queue("q"), maxMessage)
		sendBody(ch, 512<<10)
		c.pass(15 * time.Second)
		c.connect().Put("", "q", strings.Repeat("x", overHalf))
	}, smallBudgets),
	"took too long": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		other := c.connectOtherVhost()
		announce(ch, ch.Queue("q"), maxMessage)
		sendBody(ch, 512<<10)
		c.pass(time.Second)
		announce(other, "q", overHalf)
		sendBody(other, 512<<10)
		for range 2 {
			c.pass(4 * time.Second)
			sendBody(ch, 512<<10)
		}
	}, smallBudgets),
	"exceed their share": byRequests(func(c *testCluster, ch *amqptest.Channel) {
		for range 6 { // ch is the first to stall, and the last ones wait
			announce(ch, "orders", 200<<10)
			sendBody(ch, 192<<10)
			ch = c.connect()
		}
	}, usesMemory(0)),
}

// byDeclaration declares a queue that is not durable.
func byDeclaration(arguments amqp091.Map) provocation {
	return byRequests(func(c *testCluster, ch *amqptest.Channel) {
		ch.Send(&amqp091.QueueDeclare{Queue: "orders", Arguments: amqptest.Table(c.t, arguments)})
	})
}

func publishToFullQueue(ch *amqptest.Channel) {
	queueOf(ch, "orders", 0, amqp091.Map{"x-max-length": int32(0), "x-overflow": "reject-publish"})
	ch.Put("", "orders", "m")
}

// beginOpen logs in, as guest if response is "", and sends connection.open.
func (c *testCluster) beginOpen(response, vhost string) *amqptest.Conn {
	conn := c.dialHolder()
	conn.Login(amqptest.Options{Response: response})
	conn.Send(0, &amqp091.ConnectionOpen{VirtualHost: vhost})
	return conn
}

func withoutPermissions(send func(*amqptest.Channel)) provocation {
	return onConnection(func(c *testCluster) *amqptest.Conn {
		c.addAlice()
		c.administer(func(s *broker.Session) error {
			_, err := s.PutPermission(c.t.Context(), fsm.PermissionInfo{Vhost: "/", User: "alice"})
			return err
		})
		ch := c.connectAlice()
		send(ch)
		return ch.Conn
	})
}

// forbid sets a limit of the default vhost to 0.
func (c *testCluster) forbid(limit string) {
	c.administer(func(s *broker.Session) error { return s.PutLimit(c.t.Context(), fsm.PutLimit{Name: limit}) })
}

func beyondLimit(limit string, request amqp091.Method) provocation {
	return byRequests(func(c *testCluster, ch *amqptest.Channel) {
		ch.Queue("orders")
		c.forbid(limit)
		ch.Send(request)
	})
}

const tinyBudget = 4 << 20

// usesMemory gives each node tinyBudget, of which it reports the given bytes as used.
func usesMemory(bytes uint64) func(*server.Config) {
	return func(config *server.Config) {
		config.Broker.Watermarks = broker.Watermarks{MemoryUsed: func() uint64 { return bytes },
			MaxMemory: tinyBudget / 4 * 3, Budget: tinyBudget}
	}
}

func declareLargeQueues(ch *amqptest.Channel, n int) {
	arguments := amqptest.Table(ch.T, amqp091.Map{"pad": strings.Repeat("x", 100_000)})
	for i := range n {
		ch.Send(&amqp091.QueueDeclare{Queue: fmt.Sprint("large", i), Arguments: arguments})
	}
}

func provokeFullSpool(t *testing.T, check func(string)) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.connect().Queue("orders")
		socket, err := c.DialAMQP(t.Context(), "client", c.nodes[third])
		c.check(err)
		conn, err := amqp10.NewConn(t.Context(), socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
		c.check(err)
		defer conn.Close()
		session, err := conn.NewSession(t.Context(), nil)
		c.check(err)
		sender, err := session.NewSender(t.Context(), "/queues/orders", nil)
		c.check(err)
		err = sender.Send(t.Context(), amqp10.NewMessage(make([]byte, 3<<20)), nil)
		refusal, ok := errors.AsType[*amqp10.Error](err)
		if !ok {
			t.Fatalf("got %v, want a rejection", err)
		}
		check(refusal.Description)
	}, func(config *server.Config) {
		config.Memory.InFlight = 2 << 20
		config.Cluster.Files = vfs.Hook(config.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
			if op == vfs.OpWrite && strings.Contains(name, "transfer-spool") {
				return syscall.ENOSPC
			}
			return call(size)
		})
	})
}

// refusingNetwork refuses the addresses of the host that refused holds, if any.
type refusingNetwork struct {
	cluster.Network
	refused *atomic.Pointer[string]
}

func (n refusingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if host := n.refused.Load(); host != nil && strings.HasPrefix(address, *host+":") {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, address)
}

func provokeRefusedRaftPort(t *testing.T, check func(string)) {
	var refused atomic.Pointer[string]
	onCluster(t, func(_ *testing.T, c *testCluster) {
		ch := c.connectTo(third)
		refused.Store(new(c.host(third)))
		c.Net.Reset(c.host(oldLeader))
		c.pass(time.Second)
		refused.Store(nil)
		check(nextError(ch.Conn))
	}, func(config *server.Config) {
		config.Cluster.Network = refusingNetwork{config.Cluster.Network, &refused}
	})
}
