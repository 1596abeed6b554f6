package simulation

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
)

func TestEveryNodeServesAMQP(t *testing.T) {
	withCluster(t, func(*Cluster) {}, func(t *testing.T, c *Cluster) {
		for i, name := range c.Names() {
			socket, err := c.DialAMQP(t.Context(), "c1", i)
			noError(t, err)
			conn := amqptest.On(t, socket)
			conn.Open(amqptest.Options{})
			ch := conn.Channel(1)
			conn.Fill(ch.Queue("q"), name)
			if got := ch.MustGet("q"); got.Text() != name {
				t.Errorf("got %q through node %s", got.Text(), name)
			}
			ch.Ack(1, false)
			conn.Close()
		}
	})
}
