package stomp_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

func TestAcknowledgementModes(t *testing.T) {
	run(t, func(c *cluster) {
		for _, test := range []struct{ version, mode, frame, redelivered, left string }{
			{"1.2", "client", "ACK id:", "", "3"},
			{"1.1", "client-individual", "ACK message-id:", "", "1 3"},
			{"1.0", "client", "NACK message-id:", "1, 2", "1 2 3"},
			{"1.2", "client-individual", "NACK requeue:false id:", "", "1 3"},
		} {
			k := c.connect("accept-version:" + test.version)
			k.send("SEND >other|o", "SUBSCRIBE >other ack:client").expect("o")
			m := k.send("SEND >q|1", "SEND >q|2", "SEND >q|3", "SUBSCRIBE >q id:a@@b ack:"+test.mode).expect("1, 2, 3")
			equal(c, m[0].Has("ack"), test.version == "1.2")
			k.send(test.frame + m[1].Get("message-id")).expect(test.redelivered)
			k.send(test.frame + m[1].Get("message-id") + " receipt:r").expect("ERROR r precondition_failed, closed")
			equal(c, c.drain("other")+c.drain("q"), "o"+test.left)
		}
	})
}

func TestAckCoversOnlyItsOwnSubscriptionAndConnection(t *testing.T) {
	run(t, func(c *cluster) {
		const subscribe = "SUBSCRIBE >q id:s ack:client prefetch-count:2"
		k := c.connect()
		old := k.send("SEND >q|1", "SEND >q|2", "SEND >q|3", subscribe).expect("1, 2")
		m := k.send("UNSUBSCRIBE id:s", subscribe).expect("3")
		k.send(ack(m[0]), ack(old[0])).leave()
		k = c.connect()
		k.send(subscribe).expect("2")
		k.send(ack(old[0])).expect("ERROR Invalid header")
		k.leave()
		equal(c, c.drain("q"), "2")
	})
}

func TestAcknowledgementTimeout(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		k.send("SEND >q|1", "SUBSCRIBE >q ack:client").expect("1")
		pass(10 * time.Second)
		k.expect("ERROR precondition_failed, closed")

		k = c.connect()
		k.send("SUBSCRIBE >q ack:client").expect("1")
		pass(4 * time.Second)
		m := k.send("SEND >q|2").expect("2")
		k.send("UNSUBSCRIBE >q")
		pass(3 * time.Second)
		k.send(ack(m[0])).leave()
		equal(c, c.drain("q"), "1")
	}, func(c *server.Config) { c.Broker.ConsumerTimeout = 5 * time.Second })
}

func TestTimeoutUsesNoAttemptOfOtherMessages(t *testing.T) {
	run(t, func(c *cluster) {
		const lastAttempt = " x-queue-type:quorum x-delivery-limit:0"
		k := c.connect()
		k.send("SUBSCRIBE >q ack:client"+lastAttempt, "SEND >q"+lastAttempt+"|hung").expect("hung")
		pass(3 * time.Second)
		k.send("SEND >q" + lastAttempt + "|healthy").expect("healthy")
		pass(4 * time.Second)
		k.expect("ERROR precondition_failed, closed")
		equal(c, c.drain("q"), "healthy")
	}, func(c *server.Config) { c.Broker.ConsumerTimeout = 5 * time.Second })
}

func TestClientThatHasLeftTakesNoMessages(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("SEND >q|1", "SUBSCRIBE >q", "SEND >q|2").leave()
		equal(c, c.drain("q"), "1 2")
	})
}

func TestInterleavedTransactions(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		m := k.send("SEND >in|1", "SEND >in|2", "SEND >in|3", "SEND >in|4", "SUBSCRIBE >in ack:client").expect("1, 2, 3, 4")
		k.send("BEGIN transaction:a", "BEGIN transaction:b", "SEND >out transaction:a|a", "SEND >out transaction:b receipt:r|b",
			ack(m[0])+" transaction:a", ack(m[1])+" transaction:b", "BEGIN transaction:b").expect("RECEIPT r, ERROR Bad transaction")
		equal(c, c.drain("out"), "")
		k.send("ABORT transaction:a", ack(m[2])+" transaction:b", "COMMIT transaction:b receipt:r").expect("RECEIPT r")
		k.send("BEGIN transaction:a", "SEND >out transaction:a|open", ack(m[3])+" transaction:a").leave()
		equal(c, c.drain("in")+c.drain("out"), "4b")
	})
}

func TestFailedTransactionChangesNothing(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("SEND >full x-max-length:1 x-overflow:reject-publish").leave()
		for destination, want := range map[string]string{
			"/bad/x":            "ERROR Unknown destination, ERROR r Bad transaction, closed",
			"/amq/queue/full":   "ERROR r queue_full, closed",
			"/amq/queue/absent": "ERROR r not_found, closed",
			"/exchange/absent":  "ERROR not_found, closed",
			"full":              "ERROR precondition_failed, closed",
		} {
			k := c.connect()
			m := k.send("SEND >in|m", "SUBSCRIBE >in ack:client").expect("m")
			k.send("BEGIN transaction:t", ack(m[0])+" transaction:t", "SEND >out transaction:t|x", "SEND transaction:t >"+destination,
				"COMMIT transaction:t receipt:r", "DISCONNECT").expect(want)
			equal(c, c.drain("in")+c.drain("out"), "m")
		}
	})
}

func TestSubscriptionsAndTransactionsSurviveALeaderKill(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		m := k.send("SUBSCRIBE >/topic/t", "SUBSCRIBE >q ack:client", "SEND >q reply-to:/temp-queue/r|m").expect("m")[0]
		k.send("BEGIN transaction:t", ack(m)+" transaction:t", "SEND transaction:t >"+m.Get("reply-to")+"|reply").expect("")
		c.Leader().Kill()
		k.send("COMMIT transaction:t")
		pass(10 * time.Second)
		k.expect("reply")
		k.send("SEND >/topic/t|news").expect("news")
		k.leave()
		equal(c, c.drain("q"), "")
	})
}

// Each round kills the leader during a burst from every node. A client of a follower must get all its
// receipts, in order.
func TestLeaderKillsLoseNoMessageWithAReceipt(t *testing.T) {
	run(t, func(c *cluster) {
		const rounds, burst = 12, 40
		random, confirmed := rand.New(rand.NewPCG(1, 0)), []string{}
		for round := range rounds {
			leader, killAt := c.Leader(), random.IntN(burst)
			var clients []*client
			for _, node := range c.Nodes {
				k := c.clientOn(c.Dial(node.STOMPAddr()))
				k.send(hello()).expect("CONNECTED")
				clients = append(clients, k)
			}
			id := func(node, i int) string { return fmt.Sprintf("%d-%d-%d", round, node, i) }
			for i := range burst {
				for node, k := range clients {
					if m := id(node, i); i%8 == 7 {
						k.send("BEGIN transaction:t", "SEND >q transaction:t|"+m, "COMMIT transaction:t receipt:"+m)
					} else {
						k.send("SEND >q receipt:" + m + "|" + m)
					}
				}
				pass(time.Millisecond)
				if i == killAt {
					leader.Kill()
				}
			}
			pass(5 * time.Second)
			for node, k := range clients {
				frames := k.receive()
				if c.Nodes[node] == leader {
					frames = frames[:len(frames)-1] // its end
				} else {
					equal(c, len(frames), burst)
				}
				for i, f := range frames {
					equal(c, f.String(), "RECEIPT "+id(node, i))
					confirmed = append(confirmed, id(node, i))
				}
			}
			leader.Restart()
			c.AwaitConvergence()
		}
		copies := map[string]int{}
		for _, m := range c.connect().send("SUBSCRIBE >q").receive() {
			copies[m.body]++
		}
		for _, id := range confirmed {
			if copies[id] != 1 {
				c.Errorf("message %s arrived %d times", id, copies[id])
			}
		}
	})
}

func TestReceiptsBeyondTheirMemoryLimit(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect().write(strings.Repeat(encode("SEND >/topic/t receipt:"+strings.Repeat("r", 100_000)), 20))
		equal(c, len(k.receive()), 20)
		k.leave()
	})
}

func TestEmptyMessagesCountTowardsTheMemoryOfTransactions(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		for i := range 5 {
			header := fmt.Sprint(" transaction:", i)
			k.send("BEGIN" + header).write(strings.Repeat(encode("SEND >q"+header), 53_000))
		}
		pass(time.Second)
		equal(c, strings.Contains(k.expect("ERROR precondition_failed, closed")[0].body, "transaction too large"), true)
	})
}
