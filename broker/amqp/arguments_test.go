package amqp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const overMaxTTL = int64(315360000001) // milliseconds; one more than the ten-year limit

// argument is an invalid queue argument and the expected error reason.
type argument struct {
	key    string
	value  any
	reason string
}

// remedy returns the advice that Warren appends to RabbitMQ's reason.
func remedy(text string) string {
	if *against != "" {
		return ""
	}
	return "; " + text
}

func TestInvalidQueueArgumentsAreRejected(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		for _, a := range []argument{
			{"x-message-ttl", int32(-1), "{value_negative,-1}"},
			{"x-message-ttl", overMaxTTL, "{value_too_large,315360000001}"},
			{"x-message-ttl", "10", `"expected integer, got longstr"`},
			{"x-expires", int32(-1), "{value_negative,-1}"},
			{"x-expires", overMaxTTL, "{value_too_large,315360000001}"},
			{"x-expires", true, `"expected integer, got bool"`},
			{"x-max-length", int32(-1), "{value_negative,-1}"},
			{"x-max-length", "5", `"expected integer, got longstr"`},
			{"x-max-length-bytes", int64(-5), "{value_negative,-5}"},
			{"x-overflow", "drop", "invalid_overflow" + remedy("use drop-head, reject-publish or reject-publish-dlx")},
			{"x-single-active-consumer", "true", "{unacceptable_type,longstr}"},
			{"x-max-priority", int32(256), "{max_value_exceeded,256}" + remedy("the maximum is 255")},
			{"x-max-priority", int32(-1), "{value_negative,-1}"},
			{"x-queue-mode", "foo", `"unsupported queue mode 'foo'"` + remedy("use default or lazy")},
			{"x-queue-version", int32(3), `"unsupported queue version '3'"` + remedy("use 1 or 2")},
			{"x-queue-leader-locator", "nowhere", "invalid_queue_locator_arg" + remedy("use client-local, balanced, random or least-leaders")},
			{"x-queue-type", "foo", `"unsupported queue type 'foo'"` + remedy("use classic, quorum or stream")},
			{"x-queue-type", int32(1), "{unacceptable_type,signedint}"},
		} {
			ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{a.key: a.value})}, amqp091.PreconditionFailed,
				"invalid arg '"+a.key+"' for queue '"+q+"' in vhost '/': "+a.reason)
		}
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Arguments: table(t, amqp091.Map{"x-dead-letter-exchange": int32(1)})}, amqp091.PreconditionFailed,
			"invalid type 'signedint' for arg 'x-dead-letter-exchange' in queue '"+q+"' in vhost '/'")
		for _, a := range []argument{
			{"x-quorum-initial-group-size", int32(0), "{value_zero,0}"},
			{"x-dead-letter-strategy", "maybe", "invalid_dlx_strategy" + remedy("use at-most-once or at-least-once")},
			{"x-max-length", int32(-1), "{value_negative,-1}"},
			{"x-overflow", "drop", "invalid_overflow" + remedy("use drop-head, reject-publish or reject-publish-dlx")},
		} {
			ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-queue-type": "quorum", a.key: a.value})}, amqp091.PreconditionFailed,
				"invalid arg '"+a.key+"' for queue '"+q+"' in vhost '/': "+a.reason)
		}
		if ch.Exists(q) {
			t.Fatal("a rejected declare created the queue")
		}
	})
}

func TestValidQueueArgumentsAreAccepted(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for i, a := range []amqp091.Map{
			{"x-message-ttl": int64(315360000000)}, {"x-expires": int32(60000)}, {"x-max-length": int32(0)}, {"x-max-length-bytes": int64(1) << 40},
			{"x-overflow": "drop-head"}, {"x-overflow": "reject-publish"}, {"x-overflow": "reject-publish-dlx"}, {"x-dead-letter-exchange": "none", "x-dead-letter-routing-key": "k"},
			{"x-single-active-consumer": true}, {"x-max-priority": int32(0)}, {"x-max-priority": uint8(255)}, {"x-queue-mode": "lazy"}, {"x-queue-version": int32(2)},
			{"x-queue-master-locator": "min-masters"}, {"x-queue-leader-locator": "balanced"}, {"x-queue-type": "classic", "x-max-priority": int32(5)},
			{"x-queue-type": "quorum", "x-delivery-limit": int32(-5)}, {"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(3)},
			{"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", "x-dead-letter-exchange": "none"},
			{"x-queue-type": "quorum", "x-max-in-memory-length": int32(1), "x-max-in-memory-bytes": int32(1)},
		} {
			m := &amqp091.QueueDeclare{Queue: name(t, string(rune('a'+i))), Durable: true, Arguments: table(t, a)}
			ch.Declare(m)
			ch.Declare(m)
		}
	})
}

func TestQuorumQueueRejectsClassicArguments(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		for key, value := range map[string]any{"x-max-priority": int32(5), "x-queue-mode": "lazy", "x-max-age": "1h", "x-queue-version": int32(2), "x-queue-master-locator": "min-masters"} {
			ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-queue-type": "quorum", key: value})}, amqp091.PreconditionFailed,
				"invalid arg '"+key+"' for queue '"+q+"' in vhost '/' of queue type rabbit_quorum_queue")
		}
	})
}

// Quorum queue arguments are rejected only if x-queue-type is explicitly classic. A queue declared
// without a type accepts both classic and quorum arguments.
func TestClassicQueueRejectsQuorumArguments(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		for key, value := range map[string]any{"x-delivery-limit": int32(5), "x-dead-letter-strategy": "at-most-once", "x-quorum-initial-group-size": int32(3), "x-max-age": "1h"} {
			ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-queue-type": "classic", key: value})}, amqp091.PreconditionFailed,
				"invalid arg '"+key+"' for queue '"+q+"' in vhost '/' of queue type rabbit_classic_queue")
		}
		if *against == "" {
			ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-delivery-limit": int32(5), "x-max-priority": int32(5)})})
		}
	})
}

func TestDeadLetterKeyRequiresExchange(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for _, m := range []*amqp091.QueueDeclare{{Queue: name(t, "K"), Arguments: table(t, amqp091.Map{"x-dead-letter-routing-key": "k"})},
			{Queue: name(t, "Q"), Durable: true, Arguments: table(t, amqp091.Map{"x-dead-letter-routing-key": "k", "x-queue-type": "quorum"})}} {
			ch.Refused(m, amqp091.PreconditionFailed, "invalid arg 'x-dead-letter-routing-key' for queue '"+m.Queue+"' in vhost '/': routing_key_but_no_dlx_defined"+remedy("set x-dead-letter-exchange too"))
		}
	})
}

func TestUnknownQueueArgumentsAreIgnored(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		for _, q := range []*amqp091.QueueDeclare{{Queue: name(t, "K"), Arguments: table(t, amqp091.Map{"x-made-up": "v", "foo": amqp091.Map{"a": nil}})},
			{Queue: name(t, "Q"), Durable: true, Arguments: table(t, amqp091.Map{"x-made-up": "v", "x-queue-type": "quorum"})}} {
			ch.Declare(q)
		}
		// Redeclaring a queue with a different value for an unknown argument succeeds.
		ch.Declare(&amqp091.QueueDeclare{Queue: name(t, "K"), Arguments: table(t, amqp091.Map{"x-made-up": int32(1)})})
	})
}

func TestTTLAndExpiresRangesAreChecked(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		declare := func(key string, value any) amqp091.Method {
			return &amqp091.QueueDeclare{Queue: q, Arguments: table(t, amqp091.Map{key: value})}
		}
		ch.Refused(declare("x-expires", int32(0)), amqp091.PreconditionFailed, "invalid arg 'x-expires' for queue '"+q+"' in vhost '/': {value_zero,0}")
		for _, key := range []string{"x-expires", "x-message-ttl"} {
			ch.Refused(declare(key, overMaxTTL), amqp091.PreconditionFailed, "invalid arg '"+key+"' for queue '"+q+"' in vhost '/': {value_too_large,315360000001}")
		}
		ch.Call(declare("x-message-ttl", int32(0)))
		ch.Declare(&amqp091.QueueDeclare{Queue: name(t, "ten years"), Arguments: table(t, amqp091.Map{"x-expires": overMaxTTL - 1, "x-message-ttl": overMaxTTL - 1})})
	})
}
