package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// identified returns properties with the header of RabbitMQ's deduplication plugin.
func identified(value any) amqp091.Properties {
	return amqp091.Properties{Headers: amqp091.Map{"x-deduplication-header": value}}
}

func deduplicatingQueue(t *testing.T, name string, more amqp091.Map) *amqp091.QueueDeclare {
	return &amqp091.QueueDeclare{Queue: name, Durable: true,
		Arguments: table(t, with(amqp091.Map{"x-message-deduplication": true}, more))}
}

// A value is a duplicate exactly while its message is in the queue (field report 17).
func TestQueueDeduplicatesAgainstItsContents(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		ch := e.channel()
		_, err := e.operate(t).PutPolicy(t.Context(), fsm.PutPolicy{Name: "p", Pattern: "^governed$", ApplyTo: "all",
			Definition: table(t, amqp091.Map{"x-message-deduplication": true})})
		noError(t, err)
		for _, q := range []string{ch.Declare(deduplicatingQueue(t, "declared", nil)).Queue, ch.Queue("governed")} {
			put := func(body string) { ch.PutWith("", q, body, identified("1")) }
			put("first")
			put("duplicate")
			ch.PutWith("", q, "other", identified("2"))
			ch.Put("", q, "anonymous")
			ch.Put("", q, "anonymous")
			held := ch.MustGet(q)
			put("duplicate of an unacknowledged message")
			expectDrained(ch, q, "other", "anonymous", "anonymous")
			ch.Ack(held.Tag, false)
			put("after ack")
			expectDrained(ch, q, "after ack")
			put("after get")
			ch.Nack(ch.MustGet(q).Tag, false, false)
			put("after reject")
			ch.ExpectDepth(q, 1)
			ch.Call(&amqp091.QueuePurge{Queue: q})
			expiring := identified("1")
			expiring.Expiration = "100"
			ch.PutWith("", q, "after purge", expiring)
			ch.ExpectDepth(q, 1)
			advance(time.Second)
			put("after expiry")
			consumer := e.channel()
			consumer.ConsumeWith(&amqp091.BasicConsume{Queue: q, NoAck: true})
			consumer.ExpectBodies("after expiry")
			for range 20 {
				put("after auto-ack")
				consumer.ExpectBodies("after auto-ack")
			}
		}
	})
}

// The exchange remembers values by count and time, however a message reaches it (field report 17).
func TestDeduplicationExchange(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		ch := e.channel()
		ch.Call(exchangeWith(t, "x", "x-message-deduplication",
			amqp091.Map{"x-cache-size": "3", "x-cache-ttl": int32(10_000), "x-cache-persistence": "disk"}))
		ch.Bind(ch.Queue("q"), "x", "ignored", nil)
		ch.BindExchange("x", "amq.fanout", "")
		put := func(exchange string, values ...string) {
			for _, value := range values {
				ch.PutWith(exchange, "", value, identified(value))
			}
		}
		long := identified("long")
		long.Headers["x-cache-ttl"] = int32(60_000)
		ch.PutWith("x", "", "long", long)
		put("x", "a", "a")
		put("amq.fanout", "a", "long")
		expectDrained(ch, "q", "long", "a")
		advance(15 * time.Second)
		put("amq.fanout", "long", "a", "a")
		expectDrained(ch, "q", "a")
		put("x", "b", "c", "long", "c")
		expectDrained(ch, "q", "b", "c", "long")
	})
}

// Settings of the plugin that Warren cannot honour are refused (field report 17).
func TestDeduplicationPluginRefusals(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for text, arguments := range map[string]amqp091.Map{
			"Missing or invalid argument, 'x-cache-size' must be an integer greater than 0":       nil,
			"Invalid argument, 'x-cache-size' must be at most 1000000, like x-deduplication-size": {"x-cache-size": "1000001"},
			"Invalid argument, 'x-cache-ttl' must be an integer greater than 0":                   {"x-cache-size": "1", "x-cache-ttl": "0"},
			"Invalid argument, 'x-cache-persistence' must be either 'disk' or 'memory'":           {"x-cache-size": "1", "x-cache-persistence": "tape"},
		} {
			ch.Refused(exchangeWith(t, "x", "x-message-deduplication", arguments), amqp091.PreconditionFailed, text)
		}
		const invalid = "invalid arg 'x-message-deduplication' for queue 'q' in vhost '/': "
		ch.Refused(deduplicatingQueue(t, "q", amqp091.Map{"x-message-deduplication": "id"}), amqp091.PreconditionFailed,
			invalid+"expected true or false; to deduplicate by another header, use the argument x-deduplication-header")
		ch.Refused(deduplicatingQueue(t, "q", amqp091.Map{"x-deduplication-header": "id"}), amqp091.PreconditionFailed,
			invalid+"the argument x-deduplication-header names another header; remove one of the two")
	})
}
