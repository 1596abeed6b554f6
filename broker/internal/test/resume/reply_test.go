package resume

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// replyAddress makes the requester a reply consumer, and returns the address that the responder
// finds in its request.
func replyAddress(requester, responder *amqptest.Channel, queue string) string {
	requester.T.Helper()
	requester.ConsumeWith(&amqp091.BasicConsume{Queue: broker.ReplyQueue, NoAck: true})
	requester.PutWith("", requester.Queue(queue), "request", amqp091.Properties{ReplyTo: broker.ReplyQueue})
	responder.ExpectDepth(queue, 1)
	to, _ := responder.Get(queue, true).Properties.Value(amqp091.PropertyReplyTo)
	return string(to)
}

// The interruption's paths lose or delay the reply on either side of the leader, or the notice that
// the requester's holder has it.
func TestEveryDirectReplyArrivesOnce(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		peer := newLeader
		if i.holder == newLeader {
			peer = third
		}
		type pair struct {
			requester, responder *amqptest.Channel
			address              string
		}
		pairs := []pair{{requester: c.connect(), responder: c.connectTo(peer)},
			{requester: c.connectTo(peer), responder: c.connect()}, {requester: c.connect(), responder: c.connect()}}
		for n := range pairs {
			p := &pairs[n]
			p.address = replyAddress(p.requester, p.responder, fmt.Sprint("requests", n))
			p.responder.Confirm()
		}
		var bodies []string
		reply := func() {
			for range 5 {
				bodies = append(bodies, fmt.Sprint(len(bodies)))
				for _, p := range pairs {
					p.responder.PutMandatory("", p.address, bodies[len(bodies)-1])
				}
			}
		}
		reply()
		c.pass(inFlight)
		c.interrupt(i, reply)
		reply()
		for n, p := range pairs {
			if returns := p.responder.Settled(1, uint64(len(bodies))); len(returns) > 0 {
				t.Errorf("responder %d got %s", n, amqptest.Describe(returns[0].Method))
			}
			p.requester.ExpectBodies(bodies...)
			p.requester.Nothing(time.Second)
		}
	})
}

func TestCloseWaitsForEarlierReplies(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		requester, responder := c.connect(), c.connectTo(newLeader)
		to := replyAddress(requester, responder, "requests")
		responder.Confirm()
		responder.Put("", to, "1")
		responder.Settled(1, 1)
		c.interrupt(interruptions[0], func() {
			responder.Put("", to, "2")
			responder.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		})
		responder.Settled(2, 2)
		responder.Conn.Expect(0, amqp091.ConnectionCloseOkID)
		requester.ExpectBodies("1", "2")
	})
}

// The last reply still waits for memory on the requester's node when its sender repeats it.
func TestWaitingReplyIsNotConfirmedEarly(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		requester, responder := c.connect(), c.connectTo(newLeader)
		to := replyAddress(requester, responder, "requests")
		responder.Confirm()
		body, sent := strings.Repeat("x", 512<<10), uint64(0)
		for confirmed := true; confirmed; confirmed = responder.Conn.NextWithin(1, time.Second) != nil {
			responder.Put("", to, body)
			sent++
		}
		c.transferTo(newLeader)
		if nacks, _ := responder.Outcomes(sent, sent); len(nacks) != 1 {
			t.Error("a reply was confirmed although its requester never took it")
		}
	}, func(config *server.Config) { config.Broker.ReplyMemory = 1 })
}

// The old leader closes the responder's channel, but its reply does not reach the requester's node.
func TestReplyOfAClosedChannelIsRepeated(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		requester, responder := c.connect(), c.connectTo(newLeader)
		to := replyAddress(requester, responder, "requests")
		responder.Put("", to, "1")
		requester.ExpectBodies("1")
		c.interrupt(interruptions[0], func() {
			responder.Put("", to, "2")
			responder.Send(&amqp091.ChannelClose{ReplyCode: 200})
		})
		responder.Expect(amqp091.ChannelCloseOkID)
		requester.ExpectBodies("2")
	})
}

// Each close waits for a reply that only the other closing session can answer.
func TestClosingSessionsAnswerReplies(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		a, b := c.connect(), c.connect()
		addresses := map[*amqptest.Channel]string{b: replyAddress(a, b, "a"), a: replyAddress(b, a, "b")}
		c.cut(oldLeader, c.holder)
		for ch, to := range addresses {
			ch.Put("", to, "reply")
			ch.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		}
		c.pass(inFlight)
		c.Net.Heal()
		began := time.Now()
		for ch := range addresses {
			ch.Conn.Expect(0, amqp091.ConnectionCloseOkID)
		}
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the closes took %v", waited)
		}
	})
}
