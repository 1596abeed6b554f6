package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// When a follower is cut off, the unacknowledged messages of the clients it relayed must be
// requeued, even if those clients use no heartbeats.
func TestLostFollowerRequeuesRelayedDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, logger())
		c.Configure = func(s *server.Config) {
			s.AMQPAddr, s.Broker.LoopbackUsers = s.Cluster.NodeID+":5672", []string{}
		}
		for i := range Nodes {
			noError(t, c.Start(i))
		}
		defer func() {
			c.Net.Heal()
			for i := range Nodes {
				if err := c.Stop(i); err != nil {
					t.Error(err)
				}
			}
			c.Wait()
		}()
		await(20*time.Second, func() bool { return c.Leader() >= 0 })
		leader, names := c.Leader(), c.Names()
		connect := func(client string, i int) *amqptest.Channel {
			conn, err := c.Net.Attach(client).Dial(t.Context(), names[i]+":5672")
			noError(t, err)
			to := amqptest.On(t, conn)
			to.Open(amqptest.Options{})
			return to.Channel(1)
		}
		here := connect("c1", leader)
		q := here.Queue("q")
		lost := (leader + 1) % Nodes
		there := connect("c2", lost)
		there.Put("", q, "held")
		there.Consume(q, "")
		there.ExpectBodies("held")

		for _, other := range append(names, "c2") {
			if other != names[lost] {
				c.Net.Cut(names[lost], other)
				c.Net.Cut(other, names[lost])
			}
		}
		began := time.Now()
		here.ConsumeWith(&amqp091.BasicConsume{Queue: q})
		if d := here.ExpectBodies("held")[0]; !d.Redelivered {
			t.Error("the second delivery is not marked as redelivered")
		}
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the message was redelivered after %v, want at most 30s", took)
		}
		if c.Leader() != leader {
			t.Error("the leader changed, which invalidates the scenario")
		}
	})
}
