package simulation

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

// clockCluster is a cluster whose nodes each have their own wall clock.
type clockCluster struct {
	*nodetest.Cluster
	t      *testing.T
	clocks map[string]*atomic.Int64
}

// startWithClocks starts a cluster whose wall clocks all have the given offset.
func startWithClocks(t *testing.T, size int, offset time.Duration) *clockCluster {
	c := &clockCluster{t: t, clocks: map[string]*atomic.Int64{}}
	c.Cluster = nodetest.Start(t, size, nodetest.WithHTTP, nodetest.WithMQTT, func(s *server.Config) {
		clock := new(atomic.Int64)
		clock.Store(int64(offset))
		c.clocks[s.Cluster.NodeID] = clock
		s.Broker.ClockError = func() time.Duration { return time.Duration(clock.Load()) }
	})
	c.AwaitFeatureLevel()
	return c
}

func (c *clockCluster) setClocks(offset time.Duration, nodes ...*nodetest.Node) {
	for _, n := range nodes {
		c.clocks[n.ID].Store(int64(offset))
	}
}

func (c *clockCluster) channel() *amqptest.Channel {
	conn := amqptest.On(c.t, c.Dial(c.Leader().AMQPAddr()))
	conn.Open(amqptest.Options{})
	return conn.Channel(1)
}

// page returns the answer of a node's HTTP port.
func (c *clockCluster) page(n *nodetest.Node, path string) string {
	conn := c.Dial(n.HTTPAddr())
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.0\r\nHost: %s\r\n\r\n", path, n.HTTPAddr())
	answer, _ := io.ReadAll(conn)
	return string(answer)
}

func (c *clockCluster) awaitProblem(reported bool) {
	c.t.Helper()
	c.Await(fmt.Sprint("a clock problem: ", reported), func() bool {
		return strings.Contains(c.page(c.Leader(), "/v1/problems"), "a-clock-is-wrong") == reported
	})
}

func kill(nodes ...*nodetest.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

func restart(nodes ...*nodetest.Node) {
	kill(nodes...)
	for _, n := range nodes {
		n.Restart()
	}
}

// awaitTimers checks the timers until all must have ended.
func (c *clockCluster) awaitTimers(timers []timer, maxLate time.Duration) {
	c.t.Helper()
	for leader := c.Leader(); time.Since(timers[len(timers)-1].due) <= maxLate; {
		time.Sleep(poll)
		checkTimers(c.t, leader.Machine(), timers, maxLate)
	}
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, test)
	})
}

func TestColdStartWithOneWrongClock(t *testing.T) {
	for wrong := range Nodes {
		for _, offset := range []time.Duration{6 * time.Hour, -6 * time.Hour} {
			inBubble(t, fmt.Sprint("node ", wrong, " by ", offset), func(t *testing.T) {
				c := startWithClocks(t, Nodes, 0)
				timers := startTimers(t, c.channel(), time.Hour)
				kill(c.Nodes...)
				time.Sleep(time.Hour - 10*time.Second)
				c.setClocks(offset, c.Nodes[wrong])
				restart(c.Nodes...)
				c.awaitTimers(timers, timerSlack)

				c.awaitProblem(true)
				metric := fmt.Sprint("\nwarren_cluster_clock_offset_seconds ", int(-offset.Seconds()/1000))
				if !strings.Contains(c.page(c.Nodes[wrong], "/metrics"), metric) {
					t.Errorf("no metric starts with %q", metric)
				}
				if now := c.Nodes[wrong].Broker().Now(); time.Since(now).Abs() > poll {
					t.Errorf("at %v, the node takes the cluster's time to be %v", time.Now(), now)
				}
				c.setClocks(0, c.Nodes[wrong])
				c.awaitProblem(false)
			})
		}
	}
}

func TestOneWrongClockEndsNoDeduplicationWindowOrRetainedMessage(t *testing.T) {
	for wrong := range Nodes {
		inBubble(t, fmt.Sprint("node ", wrong), func(t *testing.T) {
			c := startWithClocks(t, Nodes, 0)
			c.channel().Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true, Arguments: amqptest.Table(t,
				amqp091.Map{"x-deduplication-header": "id", "x-deduplication-window": time.Hour.Milliseconds()})})
			expect := func(copies uint64, retained bool) {
				t.Helper()
				ch := c.channel()
				ch.PutWith("", "q", "m", amqp091.Properties{DeliveryMode: amqp091.Persistent, Headers: amqp091.Map{"id": "1"}})
				ch.Look("q")
				q, _ := c.Leader().Machine().Queue(1, "q")
				if _, found := c.Leader().Machine().RetainedMessage(1, "t"); q.Messages != copies || found != retained {
					t.Errorf("got %d copies, want %d; retained: %t, want %t", q.Messages, copies, found, retained)
				}
			}
			device := mqtttest.Connect(t, c.Dial(c.Leader().ID+":1883"), mqtt.Login{ClientID: "d"})
			device.Publish(mqtt.Message{Topic: "t", Retain: true, Payload: []byte("m"),
				Properties: mqtt.Properties(nil).WithUint(mqtt.MessageExpiry, 3600)})
			expect(1, true)
			kill(c.Nodes...)
			time.Sleep(time.Hour - 10*time.Second)
			c.setClocks(6*time.Hour, c.Nodes[wrong])
			restart(c.Nodes...)
			expect(1, true)
			time.Sleep(10*time.Second + timerSlack)
			expect(2, false)
		})
	}
}

// Downtime that two disagreeing nodes could not count must not be added by a later restart.
func TestUncountedDowntimeStaysUncounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithClocks(t, Nodes, 0)
		kill(c.Nodes...)
		time.Sleep(time.Hour)
		c.setClocks(-time.Hour, c.Nodes[0])
		restart(c.Nodes[:2]...)
		timers := startTimers(t, c.channel(), 10*time.Second)
		kill(c.Nodes...)
		c.setClocks(0, c.Nodes...)
		restart(c.Nodes...)
		c.awaitTimers(timers, timerSlack)
	})
}

func TestRestartAfterClockCorrection(t *testing.T) {
	for _, size := range []int{1, Nodes} {
		for _, offset := range []time.Duration{6 * time.Hour, -6 * time.Hour} {
			inBubble(t, fmt.Sprint(size, " nodes by ", offset), func(t *testing.T) {
				c := startWithClocks(t, size, offset)
				c.setClocks(0, c.Nodes...)
				if offset > 0 { // a cluster lowers its bound only after a vote
					time.Sleep(2 * time.Second)
				}
				timers := startTimers(t, c.channel(), time.Hour)
				kill(c.Nodes...)
				time.Sleep(time.Hour - 10*time.Second)
				restart(c.Nodes...)
				c.awaitTimers(timers, timerSlack)
			})
		}
	}
}

func TestSingleNodeDistrustsClockBeforeStoredTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithClocks(t, 1, 0)
		timers := startTimers(t, c.channel(), 10*time.Second)
		kill(c.Nodes...)
		c.setClocks(-6*time.Hour, c.Nodes...)
		restart(c.Nodes...)
		c.awaitProblem(true)
		kill(c.Nodes...)
		c.setClocks(0, c.Nodes...)
		restart(c.Nodes...)
		c.awaitTimers(timers, timerSlack)
	})
}

func TestIdleTimeCountsOnceAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithClocks(t, Nodes, 0)
		timers := startTimers(t, c.channel(), 70*time.Second)
		leader, followers := c.Roles()
		ch := c.channel()
		heal := c.Partition(followers[1])
		ch.Queue("unknown to the third node, so that a restarted one is elected")
		time.Sleep(time.Minute)
		kill(leader, followers[0])
		heal()
		restart(leader) // alone, so that it needs the vote of the node that kept running
		c.Leader()
		restart(followers[0])
		timers = append(timers, startTimers(t, c.channel(), 30*time.Second)...)
		restart(c.Nodes...)
		c.awaitTimers(timers, timerSlack)
	})
}

func TestRestoreCountsOnlyTheBackupsAge(t *testing.T) {
	for _, offsets := range [][2]time.Duration{{-6 * time.Hour, 0}, {6 * time.Hour, 0}, {0, -6 * time.Hour}, {0, 6 * time.Hour}} {
		inBubble(t, fmt.Sprint(offsets), func(t *testing.T) {
			source := startWithClocks(t, 1, offsets[0])
			source.setClocks(0, source.Nodes...)
			timers := startTimers(t, source.channel(), time.Hour)
			var export bytes.Buffer
			if _, err := source.Leader().Machine().Export(&export); err != nil {
				t.Fatal(err)
			}
			kill(source.Nodes...)
			time.Sleep(time.Hour - 10*time.Second)
			target := startWithClocks(t, 1, offsets[1])
			target.setClocks(0, target.Nodes...)
			if _, err := target.Leader().Broker().Restore(t.Context(), auth.Embedded(""), broker.Client{}, &export); err != nil {
				t.Fatal(err)
			}
			isHeld := func(x timer) bool { return x.name == "retention" }
			target.awaitTimers(slices.DeleteFunc(timers, isHeld), timerSlack)
		})
	}
}

func TestTimestampsFollowRealTime(t *testing.T) {
	for _, offset := range []time.Duration{6 * time.Hour, -6 * time.Hour} {
		inBubble(t, offset.String(), func(t *testing.T) {
			c := startWithClocks(t, 1, 0)
			c.channel().Declare(&amqp091.QueueDeclare{Queue: "log", Durable: true,
				Arguments: amqptest.Table(t, amqp091.Map{"x-queue-type": "stream"})})
			published := map[string]time.Time{}
			publish := func(body string) {
				ch := c.channel()
				time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2 * time.Second)))
				published[body] = time.Now()
				ch.Fill("log", body)
			}
			publish("first")
			publish("before the restart")
			kill(c.Nodes...)
			time.Sleep(time.Hour)
			c.setClocks(offset, c.Nodes...)
			restart(c.Nodes...)
			publish("while the clock is wrong")
			c.setClocks(0, c.Nodes...)
			publish("after the correction")
			publish("last")
			for body, at := range published {
				ch := c.channel()
				ch.Qos(1, false)
				ch.ConsumeWith(&amqp091.BasicConsume{Queue: "log", Arguments: amqptest.Table(t, amqp091.Map{"x-stream-offset": at})})
				ch.ExpectBodies(body)
			}

			ch := c.channel()
			ch.Declare(&amqp091.QueueDeclare{Queue: "expiring", Durable: true, Arguments: amqptest.Table(t,
				amqp091.Map{"x-message-ttl": 5000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": ch.Queue("dead")})})
			ch.Fill("expiring", "m")
			operator, err := c.Leader().Broker().Operate(broker.Client{User: "operator"}, "/")
			noError(t, err)
			defer operator.Close()
			peeked, err := operator.Peek(t.Context(), broker.Peek{Queue: "expiring"})
			noError(t, err)
			ch.Consume("dead", "")
			headers, _ := ch.Deliver().Properties.Headers().Map()
			died := headers["x-death"].([]any)[0].(amqp091.Map)["time"].(time.Time)
			if expires := time.UnixMilli(peeked.Messages[0].Expires); time.Since(expires).Abs() > poll || time.Since(died).Abs() > time.Second {
				t.Errorf("at %v, a message arrives that expired at %v and died at %v", time.Now(), expires, died)
			}
		})
	}
}
