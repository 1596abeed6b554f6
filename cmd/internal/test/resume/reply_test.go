package resume

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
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
