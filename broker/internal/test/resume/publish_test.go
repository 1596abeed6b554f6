package resume

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// publisher publishes numbered mandatory messages with confirms. In turn they go to a queue that
// takes them, to a full queue that refuses them, and to no queue.
type publisher struct {
	*amqptest.Channel
	sent, checked uint64
	stored        []string // the bodies that the queue "open" must hold
	nacks         []uint64 // expected since the last check
	returns       []string // expected since the last check
}

func newPublisher(ch *amqptest.Channel) *publisher {
	ch.T.Helper()
	ch.Queue("open")
	ch.Declare(&amqp091.QueueDeclare{Queue: "full", Durable: true,
		Arguments: amqptest.Table(ch.T, amqp091.Map{"x-max-length": int64(1), "x-overflow": "reject-publish"})})
	ch.Fill("full", "first") // also tells the holder about the exchange, so that publishes do not wait
	ch.Confirm()
	return &publisher{Channel: ch}
}

func (p *publisher) publish(count int) {
	for range count {
		p.sent++
		body := fmt.Sprint(p.sent)
		switch p.sent % 5 {
		case 1:
			p.Put("", "full", body)
			p.nacks = append(p.nacks, p.sent)
		case 3:
			p.PutMandatory("", "missing", body)
			p.returns = append(p.returns, body)
		default:
			p.Put("", "open", body)
			p.stored = append(p.stored, body)
		}
	}
}

// expectOutcomes waits for the confirms, nacks and returns of the publishes since the last call.
func (p *publisher) expectOutcomes() {
	p.T.Helper()
	nacks, others := p.Outcomes(p.checked+1, p.sent)
	var returns []string
	for _, e := range others {
		if e.Method.ID() != amqp091.BasicReturnID {
			p.T.Fatalf("got %s while waiting for confirms", amqptest.Describe(e.Method))
		}
		returns = append(returns, string(e.Body))
	}
	if !slices.Equal(nacks, p.nacks) || !slices.Equal(returns, p.returns) {
		p.T.Errorf("got nacks %v and returns %v, want %v and %v", nacks, returns, p.nacks, p.returns)
	}
	p.checked, p.nacks, p.returns = p.sent, nil, nil
	p.Quiet()
}

// expectContents consumes a queue and checks that it held exactly these bodies, in this order.
func expectContents(ch *amqptest.Channel, queue string, bodies ...string) {
	ch.T.Helper()
	if n := ch.Look(queue).MessageCount; int(n) != len(bodies) {
		ch.T.Fatalf("queue %s holds %d messages, want %d: %.20q", queue, n, len(bodies), ch.Drain(queue))
	}
	tag := ch.ConsumeWith(&amqp091.BasicConsume{Queue: queue, NoAck: true})
	ch.ExpectBodies(bodies...)
	ch.Call(&amqp091.BasicCancel{ConsumerTag: tag})
}

func TestPublishesInFlightTakeEffectOnce(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		p := newPublisher(c.connect())
		p.publish(10)
		p.expectOutcomes()
		c.interrupt(i, func() { p.publish(40) })
		p.publish(10)
		p.expectOutcomes()
		c.pass(time.Second) // a delayed copy would have arrived by now
		expectContents(p.Channel, "open", p.stored...)
	})
}

// A resent publish would find the queue empty and be accepted, but the receipt has the nack.
func TestRefusalIsNotReconsidered(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		p, other := newPublisher(c.connect()), c.connectTo(oldLeader)
		c.interrupt(interruptions[0], func() { p.publish(5) }, func() {
			other.Call(&amqp091.QueuePurge{Queue: "full"})
			other.Queue("missing")
		})
		p.expectOutcomes()
		expectContents(p.Channel, "full")
		expectContents(p.Channel, "missing")
		expectContents(p.Channel, "open", p.stored...)
	})
}

// The second leader crashes at each stage of receiving the publishes that the first one lost.
func TestLeaderChangesAgainDuringResending(t *testing.T) {
	t.Parallel()
	delays := []time.Duration{2, 6, 0, 1, 3, 4, 9}
	if testenv.Sampled() {
		delays = delays[:2]
	}
	for _, delay := range delays {
		t.Run(fmt.Sprint(delay*time.Millisecond), func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				p := newPublisher(c.connect())
				c.interrupt(interruptions[1], func() { p.publish(300) })
				c.pass(delay * time.Millisecond)
				c.Crash(c.nodes[newLeader], 0)
				p.publish(10)
				p.expectOutcomes()
				expectContents(p.Channel, "open", p.stored...)
			})
		})
	}
}

// The old leader's stream to the holder is blocked in both directions until two leaders later, so
// its frames, and the holder's, arrive long after the session has moved on.
func TestDelayedFramesChangeNothing(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		p := newPublisher(c.connect())
		c.cut(oldLeader, third)
		p.publish(20)
		c.pass(inFlight)
		c.cut(third, oldLeader)
		p.publish(20)
		c.transferTo(newLeader)
		p.expectOutcomes()
		c.transferTo(oldLeader) // which cannot reach the holder yet
		p.publish(20)
		c.pass(inFlight)
		c.Net.Heal()
		p.expectOutcomes()
		c.pass(time.Second)
		expectContents(p.Channel, "open", p.stored...)
	})
}

// The holder's report reaches the second leader only after a third one has resumed the session.
func TestDelayedReportChangesNothing(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		p := newPublisher(c.connect())
		p.Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
		c.cut(third, oldLeader)
		p.publish(20)
		c.Net.Late(c.host(third), 150*time.Millisecond)
		c.transferTo(newLeader)
		c.awaitServing()
		c.transferTo(oldLeader)
		c.Net.Heal()
		p.expectOutcomes()
		c.pass(time.Second)
		p.Look("mine")
		expectContents(p.Channel, "open", p.stored...)
	})
}

// Broken TCP connections between the nodes are repaired without the client noticing.
func TestPublishesSurviveBrokenStreams(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		p := newPublisher(c.connect())
		for delay := range time.Duration(8) {
			p.publish(30)
			c.pass(delay * time.Millisecond)
			c.Net.Reset(c.host(oldLeader))
			p.expectOutcomes()
			c.awaitServing()
		}
		expectContents(p.Channel, "open", p.stored...)
	})
}

// The holder sends heartbeats during a pause, and does not blame the client for its own silence.
func TestHeartbeatsContinueDuringPause(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		conn := c.dialHolder()
		conn.Open(amqptest.Options{Heartbeat: 1})
		ch := conn.Channel(1)
		c.isolate(third)
		conn.Send(2, &amqp091.ChannelOpen{}) // blocks the connection's reader
		for range 10 {
			conn.Raw(amqp091.AppendHeartbeat(nil))
			ch.Nothing(500 * time.Millisecond)
		}
		if conn.Beats < 5 {
			t.Errorf("got %d heartbeats in 5 s, want at least 5", conn.Beats)
		}
		c.Net.Heal()
		conn.Expect(2, amqp091.ChannelOpenOkID)
		ch.Quiet()
	})
}
