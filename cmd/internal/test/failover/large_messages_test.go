//go:build processes

package failover

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// A message of the largest size passes through a follower in both directions, to consumers that do
// not read at first. The test logs the nodes' memory and the delay for another session.
func TestLargestMessagesOnFollower(t *testing.T) {
	if !*long {
		t.Skip("needs -long and 8 GiB of memory")
	}
	const consumers, size = 12, 128 << 20
	c := startCluster(t, 3)
	leader, follower := c.Leader(), c.Followers()[0]
	publisher := amqptest.Dial(t, follower.addr.amqp).Channel(1)
	publisher.Exchange("all", "fanout")
	var slow []*amqptest.Channel
	for i := range consumers {
		publisher.Bind(publisher.Queue(fmt.Sprint(i)), "all", "", nil)
		slow = append(slow, amqptest.Dial(t, follower.addr.amqp).Channel(1))
	}
	longestTrip := c.timeRoundTrips(follower)
	leaderRSS, followerRSS := leader.sampleRSS(), follower.sampleRSS()
	phase := func(name string, run func()) {
		began := time.Now()
		run()
		onLeader, onFollower := leaderRSS.Peak(), followerRSS.Peak()
		t.Logf("%s: %v; peak memory %d MiB on the leader and %d MiB on the follower; longest small round trip %v",
			name, time.Since(began).Round(time.Millisecond), onLeader>>20, onFollower>>20, longestTrip().Round(time.Millisecond))
	}

	body := randomBytes(size)
	phase("publish", func() {
		publisher.Confirm()
		publisher.Put("all", "", string(body))
		publisher.Settled(1, 1)
	})
	phase("stall", func() {
		for i, ch := range slow {
			ch.Send(&amqp091.BasicConsume{Queue: fmt.Sprint(i), NoWait: true})
		}
		sleep(t, 3*time.Second)
	})
	phase("read", func() {
		var wg sync.WaitGroup
		for _, ch := range slow {
			wg.Go(func() {
				if !bytes.Equal(ch.Deliver().Body, body) {
					t.Error("a body changed")
				}
			})
		}
		wg.Wait()
	})
}

// timeRoundTrips sends one request after another to the leader, through a node, until the test
// ends. The result returns the longest round trip since its last call.
func (c *cluster) timeRoundTrips(n *node) (longest func() time.Duration) {
	conn, err := c.openAMQP(n, amqp.Config{})
	c.check(err)
	ch, err := conn.Channel()
	c.check(err)
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	c.check(err)
	var mu sync.Mutex
	var worst time.Duration
	last := time.Now()
	var wg sync.WaitGroup
	wg.Go(func() {
		for err := error(nil); err == nil; _, _, err = ch.Get(q.Name, true) {
			mu.Lock()
			worst, last = max(worst, time.Since(last)), time.Now()
			mu.Unlock()
		}
	})
	c.t.Cleanup(func() {
		_ = conn.Close()
		wg.Wait()
	})
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		d := max(worst, time.Since(last))
		worst = 0
		return d
	}
}
