package resume

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// jobQueues lists the arguments of queues that each choose their next delivery in their own way.
var jobQueues = map[string]amqp091.Map{
	"classic":  {},
	"quorum":   {"x-queue-type": "quorum"},
	"priority": {"x-max-priority": 5},
	"limited":  {"x-max-length": 10_000},
	"grouped":  {"x-group-key": "group"},
}

// jobs tracks which messages of one queue a client has received.
type jobs struct {
	t     *testing.T
	queue string
	left  int // published and not acknowledged
	seen  map[string]bool
	wrong int // first deliveries that were marked as redelivered
}

// declareJobs declares each of jobQueues.
func declareJobs(t *testing.T, ch *amqptest.Channel) (all []*jobs) {
	for name, arguments := range jobQueues {
		ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(t, arguments)})
		all = append(all, &jobs{t: t, queue: name, seen: map[string]bool{}})
	}
	return all
}

// publish adds messages of mixed priorities and groups.
func (j *jobs) publish(ch *amqptest.Channel, n int) {
	for i := range n {
		ch.PutWith("", j.queue, fmt.Sprint(i), amqp091.Properties{DeliveryMode: 2, Priority: uint8(i % 3),
			Headers: amqp091.Map{"group": fmt.Sprint(i % 2)}})
	}
	ch.Look(j.queue)
	j.left += n
}

func (j *jobs) receive(d *amqptest.Delivery) *amqptest.Delivery {
	j.t.Helper()
	switch body := string(d.Body); {
	case j.seen[body] && !d.Redelivered:
		j.t.Errorf("%s: the redelivery of %s is not marked", j.queue, body)
	case !j.seen[body] && d.Redelivered:
		j.wrong++
	}
	if _, counted := d.Headers().Lookup("x-delivery-count"); j.queue == "quorum" && counted != d.Redelivered {
		j.t.Errorf("%s: redelivered is %t, but x-delivery-count is present: %t", d.Body, d.Redelivered, counted)
	}
	j.seen[string(d.Body)] = true
	return d
}

func (j *jobs) ack(ch *amqptest.Channel, d *amqptest.Delivery) {
	ch.Ack(j.receive(d).Tag, false)
	j.left--
}

// finish acknowledges the remaining messages, and checks how many were marked without cause.
func (j *jobs) finish(ch *amqptest.Channel, maxWrong int) {
	j.t.Helper()
	for j.left > 0 {
		j.ack(ch, ch.Deliver())
	}
	if j.wrong > maxWrong {
		j.t.Errorf("%s: %d first deliveries are marked as redelivered, want at most %d", j.queue, j.wrong, maxWrong)
	}
}

func TestIdleQueueMarksNoFirstDelivery(t *testing.T) {
	for name, use := range map[string]func(c *testCluster, j *jobs){
		"one get": func(c *testCluster, j *jobs) {
			ch := c.connectTo(oldLeader)
			j.publish(ch, 200)
			j.ack(ch, ch.MustGet(j.queue))
		},
		"a consumer without credit": func(c *testCluster, j *jobs) {
			ch := c.connectTo(oldLeader)
			ch.Qos(5, false)
			ch.Consume(j.queue, "")
			j.publish(c.connect(), 200)
			for range 50 {
				j.ack(ch, ch.Deliver())
			}
			for range 5 {
				j.receive(ch.Deliver())
			}
			if j.queue == "grouped" { // makes the leader read the messages that wait for the first consumer
				c.connectTo(oldLeader).Consume(j.queue, "")
			}
		},
		"a consumer that left before the publishes": func(c *testCluster, j *jobs) {
			ch := c.connect()
			ch.Call(&amqp091.BasicCancel{ConsumerTag: ch.Consume(j.queue, "")})
			j.publish(ch, 200)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				all := declareJobs(t, c.connect())
				for _, j := range all {
					use(c, j)
				}
				c.pass(time.Second)
				for range 2 { // the true redeliveries must stay marked under a later leader too
					c.failOver()
					c.awaitHealthy()
				}
				for _, j := range all {
					ch := c.connect()
					ch.Consume(j.queue, "")
					j.finish(ch, 0)
				}
			})
		})
	}
}

func TestBusyQueueMarksFewFirstDeliveries(t *testing.T) {
	const prefetch = 10
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		channels := map[*jobs]*amqptest.Channel{}
		for _, j := range declareJobs(t, c.connect()) {
			ch := c.connect()
			j.publish(ch, 200)
			ch.Qos(prefetch, false)
			ch.Consume(j.queue, "")
			channels[j] = ch
		}
		for range 30 {
			c.pass(20 * time.Millisecond)
			for j, ch := range channels {
				j.ack(ch, ch.Deliver())
			}
		}
		c.failOver()
		for j, ch := range channels {
			if c.crash {
				j.finish(ch, 2*prefetch)
			} else {
				j.finish(ch, 0)
			}
		}
	})
}

// Deliveries that are in flight to a slow node must reach it before the next leader does.
func TestTransferWaitsForDeliveriesInFlight(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, publisher := c.connectTo(third), c.connectTo(oldLeader)
		j := declareJobs(t, ch)[0]
		ch.Consume(j.queue, "")
		c.cut(oldLeader, third)
		j.publish(publisher, 20)
		time.AfterFunc(200*time.Millisecond, c.Net.Heal)
		c.transferTo(newLeader)
		j.finish(ch, 0)
	})
}

func TestTransferDeliversMessagesThatCannotWait(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, publisher := c.connectTo(oldLeader), c.connectTo(oldLeader)
		ch.Consume(ch.Queue("q"), "")
		c.connectTo(third)
		c.cut(oldLeader, third) // the transfer waits for this node
		published := make(chan struct{})
		time.AfterFunc(100*time.Millisecond, func() {
			defer close(published)
			publisher.PutWith("", "q", "now or never", amqp091.Properties{Expiration: "0"})
		})
		time.AfterFunc(200*time.Millisecond, c.Net.Heal)
		c.transferTo(newLeader)
		<-published
		ch.ExpectBodies("now or never")
	})
}

func TestCleanStopMarksNoFirstDelivery(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, size)
				c.AwaitFeatureLevel()
				ch := dialLeader(t, c)
				all := declareJobs(t, ch)
				for _, j := range all {
					j.publish(ch, 200)
					for range 50 {
						j.ack(ch, ch.MustGet(j.queue))
					}
					j.receive(ch.MustGet(j.queue))
				}
				ch.Conn.Close()
				c.Leader().Restart()
				for _, j := range all {
					ch := dialLeader(t, c)
					ch.Consume(j.queue, "")
					j.finish(ch, 0)
				}
			})
		})
	}
}

func dialLeader(t *testing.T, c *nodetest.Cluster) *amqptest.Channel {
	conn := amqptest.On(t, c.Dial(c.Leader().AMQPAddr()))
	conn.Open(amqptest.Options{})
	return conn.Channel(1)
}

func TestWaitingConsumerNeedsNoExtraCommit(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		publisher := c.connectTo(oldLeader)
		for _, j := range declareJobs(t, publisher) {
			ch := c.connectTo(oldLeader)
			ch.Qos(1, false)
			ch.Consume(j.queue, "")
			for round := range 3 {
				c.pass(3 * time.Second)
				before := c.leader().Broker().Stats().Entries
				publisher.PutWith("", j.queue, "job", amqp091.Properties{Priority: uint8(round)})
				d := ch.Deliver()
				if n := c.leader().Broker().Stats().Entries - before; n != 1 {
					t.Errorf("%s: delivery %d took %d log entries, want only that of the publish", j.queue, round, n)
				}
				c.pass(time.Duration(round) * time.Second)
				ch.Ack(d.Tag, false)
			}
		}
	}, func(c *server.Config) { c.Broker.AuditEvery = time.Hour })
}
