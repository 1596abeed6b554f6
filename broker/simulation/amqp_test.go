package simulation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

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

// The AMQP workers' jobs use no attempt when their nodes stop. A planted crash shows that the check
// would notice.
func TestOnlyCrashesOfAMQPWorkersUseAttempts(t *testing.T) {
	for _, crash := range []bool{false, true} {
		r := simulate(t, *first, func(c *Cluster) {
			c.failovers = true
			c.Harm = func(ctx context.Context, n *Nemesis) {
				pause(ctx, time.Second)
				n.amqp.startWorkers()
				pause(ctx, 3*time.Second)
				if crash {
					c.Net.reset(func(c *conn) bool { return strings.HasPrefix(c.from, "ac-work") })
				} else {
					n.rollingRestart(ctx, 0)
				}
			}
		})
		used := slices.ContainsFunc(r.Violations, func(v string) bool { return strings.Contains(v, "ATTEMPT: job ac-work") })
		if used != crash || !crash && len(r.Violations) > 0 {
			t.Errorf("workers crash: %t; got violations %q", crash, r.Violations)
		}
	}
}
