package resume

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var uploadMiB = flag.Int("upload-mib", 3, "size of the large messages in MiB, at most 128")

// largeEntries lets a node hold and replicate a large message without delay.
func largeEntries(config *server.Config) { config.Memory.Bodies, config.Broker.EntryBytes = 0, 0 }

// publishAcrossFailovers publishes a large mandatory message and returns its body. The leader
// changes twice meanwhile: once with parts applied but unanswered, and once with parts lost.
func publishAcrossFailovers(c *testCluster, ch *amqptest.Channel, queue string) []byte {
	c.t.Helper()
	body := make([]byte, *uploadMiB<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	frames := ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte(queue), Mandatory: true}, nil, body)
	const interrupted = 600 << 10 // more than two parts
	for _, i := range []interruption{interruptions[0], interruptions[1]} {
		ch.Raw(frames[:len(frames)/4])
		frames = frames[len(frames)/4:]
		c.pass(10 * inFlight)
		c.interrupt(i, func() { ch.Raw(frames[:interrupted]) })
		frames = frames[interrupted:]
		holder := c.nodes[third]
		c.awaitHealthy()
		c.assignRoles(holder)
	}
	ch.Raw(frames)
	return body
}

// assignRoles makes a node the third one, which it can be only as a follower.
func (c *testCluster) assignRoles(holder int) {
	c.t.Helper()
	if c.nodes[oldLeader] == holder {
		c.t.Fatal("the holder has become the leader")
	}
	if c.nodes[newLeader] == holder {
		c.nodes[newLeader], c.nodes[third] = c.nodes[third], holder
	}
}

func TestLargeMessageSurvivesTwoFailovers(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name                  string
		transaction, routable bool
	}{{"transaction, returned", true, false}, {"confirmed", false, true}, {"transaction", true, true}, {"returned", false, false}}
	if testenv.Sampled() {
		cases = cases[:1]
	}
	for _, test := range cases {
		t.Run(test.name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch, key := c.connect(), "missing"
				if q := ch.Queue("q"); test.routable {
					key = q
				}
				if test.transaction {
					ch.Call(&amqp091.TxSelect{})
				} else {
					ch.Confirm()
				}
				body := publishAcrossFailovers(c, ch, key)
				var copies []*amqptest.Event
				if test.transaction {
					_, copies = ch.Pass(&amqp091.TxCommit{})
				} else {
					copies = ch.Settled(1, 1)
				}
				if test.routable {
					copies = append(copies, ch.Get("q", true).Event)
				}
				if len(copies) != 1 || !bytes.Equal(copies[0].Body, body) {
					t.Errorf("got %d copies of the message, want one with the same body", len(copies))
				}
				expectContents(ch, "q")
				if left := c.leader().Machine().Totals().UploadBytes; left != 0 {
					t.Errorf("%d bytes of uploads remain", left)
				}
			}, largeEntries)
		})
	}
}

func TestUploadEndsWithItsSession(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		uploaded := func() bool { return c.leader().Machine().Totals().UploadBytes > 0 }
		ch := c.connect()
		frames := ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte(ch.Queue("q"))}, nil, make([]byte, 2<<20))
		ch.Raw(frames[:len(frames)/2])
		c.await("the first parts", uploaded)
		c.interrupt(interruptions[1], ch.Cut)
		c.await("the parts to be dropped", func() bool { return !uploaded() })
	}, largeEntries)
}
