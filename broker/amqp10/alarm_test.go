package amqp10_test

import (
	"strings"
	"testing"
	"time"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestAlarmStopsOnlyPublishers(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b c")
		sender, l := s.sender("q"), s.receiver("q")
		c.setAlarm(true)
		late, tx := s.sender("q"), s.transaction()
		tx.accept(l.get(), true)
		c.equal([]any{tx.commit(), s.manager().call("GET /queues/q", nil)}, "[accepted 200]")
		c.equal([]any{sender.limit - sender.count, late.limit - late.count}, "[0 0]")

		blocked := sender.post("d") // as if it had been in flight
		s.settle(l.get(), released)
		m := l.get()
		c.equal(s.serverWindow, 0)
		put(s, &wire.Disposition{Receiver: true, First: m.id, State: accepted})
		s.until("settlement", func() bool { return s.confirmed[m.id] != nil })
		c.equal([]any{m, s.begin().receiver("q").drain(9), s.outcomes[blocked]}, "[b [c] []]")
		put(s, &wire.Detach{Handle: late.handle}) // must not abandon the other link's message
		s.pass(quietTime)

		c.setAlarm(false)
		c.equal([]any{sender.outcome(blocked), l.get(), s.serverWindow > 0, sender.limit != sender.count}, "[accepted d true true]")
	})
}

func TestClosingDuringAnAlarm(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		var links [3]*link
		for i := range links {
			s := c.connect().begin()
			for range 40 {
				links[i] = s.sender("q")
			}
		}
		tx := c.connect().begin().transaction()
		tx.publish("q", "m")
		c.setAlarm(true)
		for _, l := range links {
			for body := range strings.FieldsSeq(large(1100_000) + strings.Repeat(" m", 999)) {
				l.post(body)
			}
		}
		tx.post(tx.discharge(false))
		tx.pass(quietTime)
		c.equal([]any{links[0].close(), tx.end()}, []any{clean, clean})
		c.equal(links[1].end(), clean)
		c.equal(links[2].detach(), wire.ResourceLimitExceeded)
		c.equal(links[2].manager().call("GET /queues/q", nil), 200)
		c.equal(links[2].serverWindow > 0, true)
		c.setAlarm(false)
		links[2].fill("q", large(1100_000))
		c.equal(c.ready("q"), 1)
	})
}

func TestBusySenderLeavesConsumersRunningDuringAnAlarm(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		sender, l, sent := s.sender("q"), s.receiver("q"), 0
		for c.memory.Store(2 * memoryLimit); s.serverWindow > 0 && sender.count != sender.limit; sent++ {
			sender.post(large(10_000))
			s.pass(2 * time.Millisecond)
		}
		stored := l.drain(10_000)
		c.equal(len(stored) < sent, true)
		c.setAlarm(false)
		c.equal([]any{sender.detach(), len(s.outcomes), len(stored) + c.ready("q")}, []any{clean, sent, sent})
	})
}

func TestLostClientIsNoticedDuringAnAlarm(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a")
		s.receiver("q").get()
		l := s.sender("q")
		c.setAlarm(true)
		for range 1100 { // stops the reader
			l.post("m")
		}
		s.pass(quietTime)
		c.disconnect()
		c.equal(c.ready("q"), 1)
	})
}

func TestClosingReportsDroppedSettledMessages(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		closing, ending, detaching := c.connect().begin().sender("q"), c.connect().begin().sender("q"), c.connect().begin().sender("q")
		c.setAlarm(true)
		for _, l := range []*link{closing, ending, detaching} {
			l.transfer(wire.Transfer{Settled: true}, "m")
			l.pass(quietTime)
		}
		c.equal(closing.close(), wire.ResourceLimitExceeded)
		ending.write(wire.AppendValueFrame(nil, ending.channel, wire.TypeEnd.Of()))
		ending.until("end or close", func() bool { return ending.ended+ending.closed != "" })
		c.equal(ending.closed, wire.ResourceLimitExceeded)
		c.equal(detaching.detach(), wire.ResourceLimitExceeded)
		c.equal(detaching.end(), clean) // the detach has reported the message
		c.equal(detaching.close(), clean)
	})
}
