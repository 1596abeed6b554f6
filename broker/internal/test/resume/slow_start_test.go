package resume

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// whileLeaderStarts runs a test with one channel on each follower, after the leader was killed. The new
// leader takes the given time to begin serving, as it does when it resumes very many sessions.
func whileLeaderStarts(t *testing.T, takes time.Duration, test func(*nodetest.Cluster, []*amqptest.Channel)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		c := nodetest.Start(t, 3, func(c *server.Config) {
			c.Broker.Prepare = func(ctx context.Context, _ *broker.Importer, _ bool) error {
				select {
				case <-time.After(time.Duration(delay.Load())):
				case <-ctx.Done():
				}
				return ctx.Err()
			}
		})
		c.AwaitFeatureLevel()
		leader, followers := c.Roles()
		var channels []*amqptest.Channel
		for _, n := range followers {
			conn := amqptest.On(t, c.Dial(n.AMQPAddr()))
			conn.Open(amqptest.Options{})
			ch := conn.Channel(1)
			ch.Declare(&amqp091.QueueDeclare{Queue: n.ID, Exclusive: true})
			channels = append(channels, ch)
		}
		delay.Store(int64(takes))
		leader.Kill()
		test(c, channels)
	})
}

func TestConnectionsWaitForALeaderThatIsResumingThem(t *testing.T) {
	whileLeaderStarts(t, 40*time.Second, func(c *nodetest.Cluster, channels []*amqptest.Channel) {
		c.Leader()
		for _, ch := range channels {
			ch.Declare(&amqp091.QueueDeclare{Exclusive: true})
		}
	})
}

func TestConnectionsDoNotWaitForeverForALeaderThatNeverServes(t *testing.T) {
	whileLeaderStarts(t, time.Hour, func(_ *nodetest.Cluster, channels []*amqptest.Channel) {
		time.Sleep(5*time.Minute - 5*time.Second)
		for _, ch := range channels {
			ch.Conn.ExpectClose(amqp091.ConnectionForced, 0, "the new leader has not begun to serve clients; connect again later")
		}
	})
}
