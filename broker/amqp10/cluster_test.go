package amqp10_test

import (
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

type table = map[string]any

// cluster is three nodes. Clients connect to one that starts as a follower.
type cluster struct {
	*webtest.Cluster
	*testing.T
	node    *nodetest.Node
	api     webtest.Client
	old     *amqp091.Channel
	memory  atomic.Uint64
	clients []*client
}

const memoryLimit = 1 << 30

func startCluster(t *testing.T, configure ...func(*server.Config)) *cluster {
	c := &cluster{T: t}
	c.Cluster = webtest.Start(t, append(configure, func(config *server.Config) {
		config.AMQPAddr = config.Cluster.NodeID + ":5672"
		config.Broker.Watermarks = broker.Watermarks{MaxMemory: memoryLimit, MemoryUsed: c.memory.Load}
	})...)
	c.Net.Delay(nodetest.Latency)
	c.AwaitFeatureLevel()
	c.node = c.Followers()[0]
	c.api = c.Client("client", c.node).As(webtest.Root)
	return c
}

// run runs a test with a session and the queue q, and then checks that no budget is still charged.
func run(t *testing.T, test func(c *cluster, s *session), configure ...func(*server.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, configure...)
		old, err := amqp091.Open(c.Dial(c.node.AMQPAddr()), amqp091.Config{Vhost: "/",
			SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: webtest.Root, Password: webtest.Password}}})
		c.ok(err)
		defer old.Close()
		c.old, err = old.Channel()
		c.ok(err)
		c.declare("q", nil)
		test(c, c.connect().begin())
		c.disconnect()
	})
}

// disconnect closes the clients' sockets, and waits until their memory is released.
func (c *cluster) disconnect() {
	c.Helper()
	for _, client := range c.clients {
		_ = client.socket.Close()
	}
	c.clients = nil
	for _, path := range []string{"broker.waiting.bytes", "broker.outgoing.bytes", "broker.outgoing.reserved",
		"amqp.holder.inFlight", "amqp.holder.replies.bytes", "amqp.amqp10.partialMemory"} {
		c.Await("the release of "+path, func() bool { return private[atomic.Int64](c, path).Load() == 0 })
	}
	const acceptor = "amqp.amqp10.front.acceptor."
	c.Await("the end of the connections", func() bool {
		mu := private[sync.Mutex](c, acceptor+"mu")
		mu.Lock()
		defer mu.Unlock()
		return len(*private[map[net.Conn]func()](c, acceptor+"sockets")) == 0
	})
	c.equal(*private[uint64](c, "amqp.amqp10.config.Spool.all.files"), 0, "spooled files")
}

// private returns a field of the node's server, for the budgets that no API reports.
func private[T any](c *cluster, path string) *T {
	v := reflect.ValueOf(c.node.Server)
	for name := range strings.SplitSeq(path, ".") {
		if v = reflect.Indirect(v).FieldByName(name); !v.IsValid() {
			c.Fatalf("%s has no field %s", path, name)
		}
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*T)
}

func (c *cluster) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// equal compares two values as they are printed.
func (c *cluster) equal(got, want any, label ...any) {
	c.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		c.Errorf("got %.300s, want %.300s %.100s", g, w, fmt.Sprint(label...))
	}
}

func (c *cluster) declare(queue string, arguments table) {
	c.Helper()
	_, err := c.old.QueueDeclare(queue, true, false, false, false, arguments)
	c.ok(err)
}

// ready returns the number of ready messages, once the frames in flight have taken effect.
func (c *cluster) ready(queue string) int {
	c.Helper()
	time.Sleep(quietTime)
	q, err := c.old.QueueDeclarePassive(queue, true, false, false, false, nil)
	c.ok(err)
	return q.Messages
}

func (c *cluster) setAlarm(on bool) {
	c.memory.Store(0)
	if on {
		c.memory.Store(2 * memoryLimit)
	}
	c.Await("the alarm to change", func() bool { return private[atomic.Bool](c, "amqp.holder.alarm.blocked").Load() == on })
}

// changeLeader crashes the leader, or moves the leadership if that node has the clients.
func (c *cluster) changeLeader() {
	if leader := c.Leader(); leader == c.node {
		c.ok(leader.Node().TransferLeadership(c.Context()))
	} else {
		leader.Kill()
		c.Leader()
		leader.Restart()
	}
	c.Leader()
}
