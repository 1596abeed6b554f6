package amqp10_test

import (
	"testing"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestSingleActiveConsumerIsTold(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("single", table{"x-queue-type": "quorum", "x-single-active-consumer": true})
		expect := func(l *link, want ...bool) {
			c.Helper()
			s.until("activity", func() bool { return len(l.activity) >= len(want) })
			s.pass(quietTime)
			c.equal(l.activity, want)
		}
		a, b := s.receiver("single"), s.receiver("single")
		expect(a)
		expect(a.grant(1), true)
		c.equal([]any{b.drain(1), b.flows}, "[[] 1]")
		c.changeLeader()
		s.fill("single", "m")
		expect(a, true)
		expect(b, false)
		a.detach()
		expect(b, false, true)

		m, preferred := b.get(), from(wire.Source{Address: text("single")})
		preferred.Properties = wire.Map.Of(symbol("rabbitmq:priority"), wire.Int.Number(5))
		high := s.attach(preferred).grant(1)
		expect(high, false)
		s.settle(m, accepted)
		expect(high, false, true)
		expect(b, false, true, false)
		expect(s.receiver("q").grant(1))
	})
}
