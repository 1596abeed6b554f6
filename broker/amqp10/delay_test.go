package amqp10_test

import (
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestAnnotationsDelayAMessage(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		const delay, at = "x-opt-delivery-delay", "x-opt-delivery-time"
		sender, l, start := s.sender("q"), s.receiver("q").grant(99), time.Now()
		bySecond := []amqp.Annotations{
			{at: start.Add(-time.Hour)}, {delay: 1000}, {delay: uint32(2000)}, {delay: 3000.0}, {delay: "4000"},
			{at: start.Add(5 * time.Second)}, {at: start.UnixMilli() + 6000, delay: 1},
			{delay: 7000, "x-delay": -1000}, {delay: 1, "x-delay": 8000},
		}
		sender.post(amqp.Message{Annotations: amqp.Annotations{delay: uint64(1<<64 - 1)}})
		for second, annotations := range bySecond {
			sender.post(amqp.Message{Annotations: annotations, Value: second})
		}
		for second := range bySecond {
			c.equal([]any{l.next().Value, int(time.Since(start).Round(time.Second).Seconds())}, []any{second, second})
		}
	})
}

// A cancellation that finds nothing does not mean that the link's queue is gone.
func TestDelayedMessagesAreReplacedAndCancelled(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		sender, l := s.sender("/queues/q"), s.receiver("q").grant(9)
		for _, m := range [][2]string{{"a", "replaced"}, {"b", "cancelled"}, {"a", "last"}} {
			c.equal(sender.send(amqp.Message{Value: m[1], Annotations: amqp.Annotations{"x-opt-delivery-delay": 5000, "x-delay-id": m[0]}}), "accepted")
		}
		cancel := amqp.Message{ApplicationProperties: table{"x-delay-cancel": "b"}}
		c.equal([]any{sender.send(cancel), sender.send(cancel), l.next().Value}, []any{"accepted", "released", "last"})
	})
}

func TestUnusableDueTimeRejectsOnlyItsMessage(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("jobs", nil)
		c.api.Must("PUT", "/api/policies/%2F/due", `{"pattern":"^jobs$","definition":{"deliver-at-header":"eta"}}`)
		l := s.sender("jobs")
		send := func(eta string) string { return l.send(amqp.Message{ApplicationProperties: table{"eta": eta}}) }
		c.equal([]any{send(""), send("Monday"), send(""), c.ready("jobs")}, []any{"accepted", wire.PreconditionFailed, "accepted", 2})
	})
}
