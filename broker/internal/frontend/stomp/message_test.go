package stomp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/fsm"
)

// durableQueue is RabbitMQ's name for the subscription d1 to the topic news.
const durableQueue = "stomp-subscription-iA9wTOl7LTvGtTXR5npMpw"

func TestDestinations(t *testing.T) {
	run(t, func(c *cluster) {
		for _, d := range [][3]string{
			{"/queue/a%2Fb", "/reply-queue/a/b", "/queue/a%2Fb"},
			{"q", "/amq/queue/q", "/queue/q"},
			{"/queue/short durable:false", "short", "/queue/short"},
			{"/topic/a.*", "/exchange/amq.topic/a.é", "/topic/a.%C3%A9"},
			{"/topic/a/b", "/topic/a%2Fb", "/topic/a%2Fb"},
			{"/exchange/amq.fanout", "/exchange/amq.fanout/", "/exchange/amq.fanout"},
			{"/exchange/amq.direct/k x-queue-name:n", "/exchange/amq.direct/k", "/exchange/amq.direct/k"},
		} {
			k := c.connect()
			equal(c, k.send("SUBSCRIBE >"+d[0], "SEND >"+d[1]+"|m").expect("m")[0].Get("destination"), d[2])
			k.send("UNSUBSCRIBE >" + d[0]).leave()
		}
		equal(c, c.queues(), 2)
	})
}

func TestDurableSubscription(t *testing.T) {
	run(t, func(c *cluster) {
		const subscribe = "SUBSCRIBE >/topic/news id:d1 persistent:True auto-delete:false"
		c.connect().send(subscribe, "UNSUBSCRIBE id:d1", "SEND >/topic/news|m").leave()
		c.api().Must("GET", "/api/queues/%2F/"+durableQueue, "")
		k := c.connect()
		k.send(subscribe + " receipt:r").expect("RECEIPT r, m")
		k.send("SUBSCRIBE >q id:q", "UNSUBSCRIBE id:q durable:true", "UNSUBSCRIBE id:d1 durable:true").leave()
		equal(c, c.queues(), 1)
		c.api().Must("GET", "/api/queues/%2F/q", "")
	})
}

func TestDeletedQueue(t *testing.T) {
	run(t, func(c *cluster) {
		sender, receiver := c.connect(), c.connect()
		sender.send("SEND >q|1")
		m := receiver.send("SUBSCRIBE >q id:s ack:client").expect("1")
		c.api().Must("DELETE", "/api/queues/%2F/q", "")
		equal(c, receiver.expect("ERROR Server cancelled subscription")[0].Get("subscription"), "s")
		sender.send("SEND >q|2").expect("ERROR not_found")
		sender.send("SEND >q receipt:r|3").expect("RECEIPT r")
		receiver.send(ack(m[0]), "SUBSCRIBE >q id:s").expect("3")
	})
}

func TestEveryQueueArgumentHasItsType(t *testing.T) {
	queues := []string{
		"x-queue-type:classic x-expires:99999 x-message-ttl:1 x-dead-letter-exchange:1 x-dead-letter-routing-key:2 x-max-length:1 " +
			"x-max-length-bytes:9 x-max-priority:2 x-queue-mode:lazy x-queue-version:2 x-single-active-consumer:TRUE " +
			"x-queue-master-locator:random x-message-deduplication:true",
		"x-queue-type:quorum x-dead-letter-strategy:at-most-once x-max-in-memory-length:1 x-max-in-memory-bytes:1 x-overflow:drop-head " +
			"x-queue-leader-locator:balanced x-quorum-initial-group-size:3 x-delivery-limit:-1 x-consumer-timeout:9999 " +
			"x-consumer-disconnected-timeout:1 x-delayed-retry-type:all x-delayed-retry-min:1 x-delayed-retry-max:2 " +
			"x-delayed-retry-multiplier:2",
		"x-group-key:7",
		"x-queue-type:stream x-max-age:1h x-stream-max-segment-size-bytes:9999 x-stream-filter-size-bytes:16 " +
			"x-deduplication-header:7 x-deduplication-window:1 x-deduplication-size:1",
	}
	run(t, func(c *cluster) {
		for i, headers := range queues {
			// Only a connection's first frame needs the headers.
			c.connect().send(fmt.Sprintf("SEND >q%d %s", i, headers), fmt.Sprintf("SUBSCRIBE >q%d ack:client prefetch-count:1", i),
				"DISCONNECT receipt:r").expect("RECEIPT r, closed")
		}
		for _, name := range fsm.QueueArgumentNames() {
			c.api().Expect("GET", "/api/queues", "", 200, `"`+name+`":`)
		}
	})
}

func TestHeadersOfPlugins(t *testing.T) {
	run(t, func(c *cluster) {
		const send = "SEND >q x-message-deduplication:true x-deduplication-header:k receipt:r|m"
		k := c.connect()
		k.send(send, send).expect("RECEIPT r, RECEIPT r")
		equal(c, c.drain("q"), "m")
		c.api().Must("PUT", "/api/exchanges/%2F/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}}`)
		k.send("SUBSCRIBE >/exchange/later", "SEND >/exchange/later x-delay:2000|m").expect("")
		pass(2 * time.Second)
		k.expect("m")
	})
}

// A cancellation that finds nothing does not mean that the queue is gone.
func TestDelayedMessagesAreReplacedAndCancelled(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		k.send("SEND >q x-delay:2000 x-delay-id:1|replaced", "SEND >q x-delay:2000 x-delay-id:2|cancelled",
			"SEND >q x-delay:2000 x-delay-id:1|last", "SEND >q x-delay-cancel:2", "SEND >q x-delay-cancel:2 receipt:r").expect("RECEIPT r")
		k.send("BEGIN transaction:t", "SEND >q x-delay-cancel:2 transaction:t", "COMMIT transaction:t receipt:c").expect("RECEIPT c")
		pass(3 * time.Second)
		equal(c, c.drain("q"), "last")
	})
}

func headersOf(m received) string {
	var lines []string
	for _, h := range m.Headers {
		if h.Name != "message-id" {
			lines = append(lines, h.Name+":"+h.Value)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, " ")
}

func TestConversion(t *testing.T) {
	run(t, func(c *cluster) {
		k, ch := c.connect(), c.amqp()
		k.send("SEND >q receipt:r content-length:1 persistent:true priority:3 expiration:99999 timestamp:7 type:t content-type:c " +
			`content-encoding:e correlation-id:o reply-to:r user-id:root app-id:a amqp-message-id:i h:1\c h:2 x-warren-mqtt:x|m`).expect("RECEIPT r")
		m, _, err := ch.Get("q", false)
		c.ok(err)
		equal(c, fmt.Sprintln(m.DeliveryMode, m.Priority, m.Expiration, m.Timestamp.Unix(), m.Type, m.ContentType, m.ContentEncoding,
			m.CorrelationId, m.ReplyTo, m.UserId, m.AppId, m.MessageId, m.Headers), "2 3 99999 7 t c e o r root a i map[h:1:]\n")
		c.ok(m.Reject(true))
		equal(c, headersOf(k.send("SUBSCRIBE >q id:s").expect("m")[0]), "amqp-message-id:i app-id:a content-encoding:e content-length:1 "+
			"content-type:c correlation-id:o destination:/queue/q expiration:99999 h:1: persistent:true priority:3 redelivered:true "+
			"reply-to:/reply-queue/r subscription:s timestamp:7 type:t user-id:root")

		c.ok(ch.Publish("", "q", false, false, amqp.Publishing{Type: "t", ReplyTo: "/topic/r", Body: []byte("m"), Headers: amqp.Table{
			"b": true, "f": float32(0.1), "i": int16(-2), "priority": "high", "text\n": "\n\n\x00ERROR", "table": amqp.Table{}, "": "x",
			"type": "x", " user-id": "x", "ack": "x", "content-length": "0", "x-warren-mqtt": "x"}}))
		equal(c, headersOf(k.expect("m")[0]), "b:true content-length:1 destination:/queue/q f:0.1 i:-2 priority:high redelivered:false "+
			"reply-to:/topic/r subscription:s text\n:\n\n\uFFFDERROR type:t")
	})
}

func TestLargeBodies(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect().send("SUBSCRIBE >q")
		for _, size := range []int{fsm.MaxInlineBody, fsm.MaxInlineBody + 1, 2*fsm.MaxInlineBody + 1} {
			body := strings.Repeat("0123456", size/7+1)[:size]
			k.send("SEND >q|" + body).expect(body)
			k.send("BEGIN transaction:t", fmt.Sprintf("SEND >q transaction:t content-length:%d|%s", size, body), "COMMIT transaction:t").expect(body)
			c.connect().send(fmt.Sprintf("SEND >q content-length:%d|%s+", size, body)).expect("ERROR Malformed frame, closed")
		}
		k.expect("")
		equal(c, c.Leader().Machine().Totals().UploadBytes, 0)
	})
}

func TestReplies(t *testing.T) {
	run(t, func(c *cluster) {
		responder, k := c.connect().send("SUBSCRIBE >q"), c.connect().send("SUBSCRIBE >/amq/queue/amq.rabbitmq.reply-to id:direct")
		for _, to := range [][2]string{{"amq.rabbitmq.reply-to", "direct"}, {"/temp-queue/t", "/temp-queue/t"}, {"/temp-queue/t", "/temp-queue/t"}} {
			k.send("SEND >q reply-to:" + to[0] + "|ping")
			responder.send("SEND receipt:r >" + responder.expect("ping")[0].Get("reply-to") + "|pong").expect("RECEIPT r")
			equal(c, k.expect("pong")[0].Get("subscription"), to[1])
		}
		equal(c, c.queues(), 2)
		k.leave()
		equal(c, c.queues(), 1)
	})
}

func TestStreams(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("SEND >s x-queue-type:stream x-stream-filter-value:a|0", "SEND >s x-stream-filter-value:b|1", "SEND >s|2").leave()
		const subscribe = "SUBSCRIBE >/amq/queue/s ack:client prefetch-count:9 x-stream-offset:"
		for headers, want := range map[string]string{"next": "", "last": "2", "offset=1": "1, 2", "timestamp=1": "0, 1, 2",
			"first x-stream-filter:a,c x-stream-match-unfiltered:true": "0, 2"} {
			c.connect().send(subscribe + headers).expect(want)
		}
		k := c.connect()
		k.send(ack(k.send(subscribe + "first x-stream-cursor:c").expect("0, 1, 2")[1])).leave()
		equal(c, c.connect().send(subscribe + "first x-stream-cursor:c").expect("2")[0].Get("x-stream-offset"), "2")
	})
}

func TestReceiptSaysWhetherACancellationFoundAMessage(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		k.send("SEND >q x-delay:2000 x-delay-id:1|m")
		for _, want := range []string{"true", "false"} {
			equal(c, k.send("SEND >q x-delay-cancel:1 receipt:r").expect("RECEIPT r")[0].Get("x-delay-cancelled"), want)
		}
	})
}
