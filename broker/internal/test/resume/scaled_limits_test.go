package resume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// withBudgets gives the nodes n1, n2 and n3 these memory budgets.
func withBudgets(mebibytes ...uint64) func(*server.Config) {
	return func(c *server.Config) { c.Memory.Budget = mebibytes[c.Cluster.NodeID[1]-'1'] << 20 }
}

func awaitLimitScale(c *nodetest.Cluster, percent uint16) {
	c.Await(fmt.Sprint("limits of ", percent, "%"), func() bool { return c.Leader().Machine().LimitScale() == percent })
}

func TestReplicatedLimitsFollowTheSmallestBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		level := uint16(25)
		c := nodetest.Start(t, 3, withBudgets(16<<10, 8<<10, 12<<10),
			func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level })
		c.AwaitFeatureLevel()
		time.Sleep(3 * time.Second)
		awaitLimitScale(c, 100)
		for _, n := range c.Nodes {
			n.Config.Cluster.MaxFeatureLevel = nil
			n.Restart()
		}
		awaitLimitScale(c, 200)
		for _, step := range []struct {
			budget  uint64
			percent uint16
		}{{1 << 30, 100}, {32 << 30, 300}} {
			c.Nodes[1].Config.Memory.Budget = step.budget
			c.Nodes[1].Restart()
			awaitLimitScale(c, step.percent)
		}
		c.AwaitConvergence()
	})
}

func TestDelayIDLimitFollowsTheSmallestBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, withBudgets(1024, 128, 512))
		for _, budget := range []uint64{128 << 20, 256 << 20} {
			c.Nodes[1].Config.Memory.Budget = budget
			c.Nodes[1].Restart()
			c.AwaitFeatureLevel()
			c.Await(fmt.Sprint("the limit for ", budget, " bytes"), func() bool {
				m := c.Leader().Machine()
				_, needed := m.DelayIDLimit(budget)
				_, limited := m.DelayIDLimit(0)
				return limited && !needed
			})
		}
		c.AwaitConvergence()
	})
}

func TestConnectionLimitFollowsTheSmallestBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 65_536 * 102 / 100
		var log nodetest.Log
		c := nodetest.Start(t, 3, withBudgets(4200, 8<<10, 8<<10), nodetest.WithMQTT, nodetest.WithSTOMP, log.Capture)
		c.AwaitFeatureLevel()
		time.Sleep(3 * time.Second) // every node reports its budget
		leader, followers := c.Roles()
		resident, err := dialMQTT(c, followers[0], mqtt.V5, "resident")
		if err == nil {
			_, err = resident.expect(mqtt.Connack)
		}
		admitted := 0 // the resident makes up for the refused session
		for ; err == nil && admitted <= limit; admitted++ {
			var s *broker.Session
			if s, err = leader.Broker().Open(broker.Client{User: "guest"}, "/", nil); err == nil {
				defer s.Close()
			}
		}
		if admitted != limit || err == nil || broker.AsError(err).Code != broker.Overloaded {
			t.Fatalf("got %v after %d connections, want Overloaded after %d", err, admitted, limit)
		}

		for _, p := range refusalsAtTheLimit(c, followers[0]) {
			began := time.Now()
			if got := fmt.Sprint(p.connect()); !strings.Contains(got, p.want) || time.Since(began) > time.Second {
				t.Errorf("%s: got %q after %v, want %q at once", p.protocol, got, time.Since(began), p.want)
			}
		}
		if n := log.Count("connection limit", "smallest --memory", "smallest_memory_mib=4200"); n != 1 {
			t.Errorf("the log names --memory %d times, want once:\n%s", n, &log)
		}
		resident.send(&mqtt.Packet{Type: mqtt.Pingreq})
		if _, err := resident.expect(mqtt.Pingresp); err != nil {
			t.Error(err)
		}
	})
}

type refusedClient struct {
	protocol, want string
	connect        func() error
}

func refusalsAtTheLimit(c *nodetest.Cluster, n *nodetest.Node) []refusedClient {
	overMQTT := func(version mqtt.Version) func() error {
		return func() error {
			k, err := dialMQTT(c, n, version, "refused")
			if err == nil {
				_, err = k.expect(mqtt.Connack)
			}
			return err
		}
	}
	return []refusedClient{
		{"MQTT 5", "EOF", overMQTT(mqtt.V5)},
		{"MQTT 3.1.1", "EOF", overMQTT(mqtt.V311)},
		{"AMQP 0-9-1", "Exception (506)", func() error {
			_, err := amqp.Open(c.Dial(n.AMQPAddr()), amqp.Config{Vhost: "/",
				SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
			return err
		}},
		{"AMQP 1.0", "amqp:connection:forced", func() error {
			conn, err := amqp10.NewConn(context.Background(), c.Dial(n.AMQPAddr()),
				&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
			if err != nil {
				return err
			}
			<-conn.Done()
			return conn.Err()
		}},
		{"STOMP", "connections to the cluster", func() error {
			socket := c.Dial(n.STOMPAddr())
			_, _ = io.WriteString(socket, "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00")
			answer, _ := io.ReadAll(socket)
			return errors.New(string(answer))
		}},
		{"native", "OVERLOADED", func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond) // the client tries again
			defer cancel()
			_, err := client.Dial(ctx, []string{c.Leader().NativeAddr()}, client.WithDialer(c.Dialer("client")))
			return err
		}},
	}
}

func TestDefaultSocketLimitFollowsTheBudget(t *testing.T) {
	for budget, want := range map[uint64]int{0: 131_072, 1 << 30: 131_072, 6 << 30: 196_608, 1 << 40: 2_097_152} {
		if _, got := broker.New(broker.Config{Watermarks: broker.Watermarks{Budget: budget}}).Sockets(); got != want {
			t.Errorf("got %d sockets for a budget of %d bytes, want %d", got, budget, want)
		}
	}
}
