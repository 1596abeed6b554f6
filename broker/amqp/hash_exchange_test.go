package amqp_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func exchangeWith(t *testing.T, name, kind string, arguments amqp091.Map) *amqp091.ExchangeDeclare {
	return &amqp091.ExchangeDeclare{Exchange: name, Type: kind, Durable: true, Arguments: table(t, arguments)}
}

// expectSharded checks that the queues hold two messages for each of keys bodies, that equal bodies
// are in the same queue, and that no queue is empty.
func expectSharded(ch *amqptest.Channel, keys int, queues ...string) {
	ch.T.Helper()
	home, total := map[string]string{}, 0
	for _, q := range queues {
		bodies := ch.Drain(q)
		total += len(bodies)
		if len(bodies) == 0 {
			ch.T.Errorf("queue %s is empty", q)
		}
		for _, key := range bodies {
			if other, seen := home[key]; seen && other != q {
				ch.T.Errorf("key %s is in the queues %s and %s", key, other, q)
			}
			home[key] = q
		}
	}
	if total != 2*keys || len(home) != keys {
		ch.T.Errorf("got %d messages with %d keys, want %d with %d", total, len(home), 2*keys, keys)
	}
}

// A key always reaches the same queue, whatever else differs between messages (field report 15).
func TestHashExchangesShardByKey(t *testing.T) {
	byKey := func(n, round int) (string, amqp091.Properties) {
		return strconv.Itoa(n), amqp091.Properties{Headers: amqp091.Map{"CC": []any{strconv.Itoa(-round)}}}
	}
	cases := []struct {
		name, kind string
		arguments  amqp091.Map
		message    func(n, round int) (routingKey string, p amqp091.Properties)
	}{
		{"key", "x-consistent-hash", nil, byKey},
		{"modulus", "x-modulus-hash", nil, byKey},
		{"delayed", "x-delayed-message", amqp091.Map{"x-delayed-type": "x-consistent-hash"}, byKey},
		{"header", "x-consistent-hash", amqp091.Map{"hash-header": "h"}, func(n, round int) (string, amqp091.Properties) {
			return strconv.Itoa(round), amqp091.Properties{Headers: amqp091.Map{"h": []any{int8(n), int64(n)}[round]}}
		}},
		{"id", "x-consistent-hash", amqp091.Map{"hash-property": "message_id"}, func(n, round int) (string, amqp091.Properties) {
			return strconv.Itoa(round), amqp091.Properties{MessageID: strconv.Itoa(n), CorrelationID: strconv.Itoa(round)}
		}},
		{"correlation", "x-consistent-hash", amqp091.Map{"hash-property": "correlation_id"}, func(n, round int) (string, amqp091.Properties) {
			return "", amqp091.Properties{CorrelationID: strconv.Itoa(n), MessageID: strconv.Itoa(round)}
		}},
		{"time", "x-consistent-hash", amqp091.Map{"hash-property": "timestamp"}, func(n, round int) (string, amqp091.Properties) {
			return "", amqp091.Properties{Timestamp: time.Unix(int64(1_700_000_000+n), 0), MessageID: strconv.Itoa(round)}
		}},
	}
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		ch := e.channel()
		queues := []string{ch.Queue("a"), ch.Queue("b"), ch.Queue("c")}
		for _, c := range cases {
			t.Log(c.name)
			ch.Call(exchangeWith(t, c.name, c.kind, c.arguments))
			for _, q := range queues {
				ch.Bind(q, c.name, "10", nil)
			}
			for i := range 60 {
				key, p := c.message(i%30, i/30)
				ch.PutWith(c.name, key, strconv.Itoa(i%30), p)
			}
			expectSharded(ch, 30, queues...)
		}
		noError(t, e.nativeChannel(t).DeclareExchange(t.Context(), client.Exchange{Name: "native", Kind: "x-consistent-hash"}))
		expectExchange(ch, "native")
	})
}

// The error texts are those of RabbitMQ 3.10 and 4.2, where it has one (field report 15).
func TestConsistentHashRefusesInvalidSettings(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for text, arguments := range map[string]amqp091.Map{
			"hash-header and hash-property are mutually exclusive": {"hash-header": "h", "hash-property": "message_id"},
			"Unsupported property: type":                           {"hash-property": "type"},
			"hash-header must be a string, not of type 'bool'":     {"hash-header": true},
		} {
			ch.Refused(exchangeWith(t, "x", "x-consistent-hash", arguments), amqp091.PreconditionFailed, text)
			arguments["x-delayed-type"] = "x-consistent-hash"
			ch.Refused(exchangeWith(t, "x", "x-delayed-message", arguments), amqp091.PreconditionFailed, text)
		}
		x, q := ch.Exchange("x", "x-consistent-hash"), ch.Queue("q")
		for key, text := range map[string]string{"a": `an integer: <<"a">>`, "1.5": `an integer: <<"1.5">>`,
			"0": "greater than 0", "-1": "greater than 0", "9223372036854775808": "an integer of at most 9223372036854775807"} {
			ch.Refused(&amqp091.QueueBind{Queue: q, Exchange: x, RoutingKey: key}, amqp091.PreconditionFailed, "The binding key must be "+text)
		}
		ch.Refused(&amqp091.ExchangeBind{Destination: "amq.fanout", Source: x}, amqp091.PreconditionFailed,
			"The binding key must be an integer: <<>>")
		ch.Bind(q, x, "+2", nil)
		ch.Bind(q, x, "9223372036854775807", nil)
		ch.Put(x, "key", "once")
		expectDrained(ch, q, "once")
	})
}
