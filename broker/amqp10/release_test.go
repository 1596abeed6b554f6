package amqp10_test

import (
	"strings"
	"testing"
	"time"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

var failed = wire.TypeModified.Of(yes)

func TestPollerReceivesEveryMessage(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("work", table{"x-queue-type": "quorum", "x-delivery-limit": 2})
		s.fill("work", strings.Repeat("m ", 20))
		for left := 20; left > 0; left-- {
			l := s.receiver("work")
			held := l.drain(50)
			if len(held) != left {
				t.Fatalf("got %d of %d messages", len(held), left)
			}
			s.settle(held[0], accepted)
			for _, m := range held[1:] {
				s.settle(m, released)
			}
			l.detach()
		}
	})
}

func TestOnlyFailuresAreCounted(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "m")
		inTransaction := func(outcome wire.Value, finish func(transaction) string) func(*link, *message) {
			return func(l *link, m *message) {
				tx := l.transaction()
				l.settle(m, tx.state(outcome))
				finish(tx)
			}
		}
		for name, test := range map[string]struct {
			requeue        func(*link, *message)
			defaultOutcome wire.Value
			counts         uint32
		}{
			"released": {func(l *link, m *message) { l.settle(m, released) }, failed, 0},
			"modified": {func(l *link, m *message) {
				l.settle(m, wire.TypeModified.Of(nil, nil, wire.Map.Of(symbol("x-a"), yes)))
			}, nil, 0},
			"delivery-failed":   {func(l *link, m *message) { l.settle(m, failed) }, nil, 1},
			"no outcome":        {func(l *link, m *message) { l.settle(m, nil) }, nil, 0},
			"failed by default": {func(l *link, m *message) { l.settle(m, nil) }, failed, 1},
			"detach":            {func(l *link, _ *message) { l.detach() }, nil, 0},
			"failed by detach":  {func(l *link, _ *message) { l.detach() }, failed, 1},
			"end":               {func(l *link, _ *message) { l.end() }, nil, 1},
			"committed release": {inTransaction(released, transaction.commit), nil, 0},
			"rollback":          {inTransaction(accepted, transaction.rollback), nil, 1},
			"detach with an error": {func(l *link, _ *message) {
				put(l.session, &wire.Detach{Handle: l.handle, Error: wire.TypeError.Of(symbol("amqp:decode-error"))})
			}, nil, 1},
		} {
			l := s.begin().attach(from(wire.Source{Address: text("q"), DefaultOutcome: test.defaultOutcome}))
			before := l.get()
			test.requeue(l, before)
			m := s.receiver("q").get()
			c.equal([]any{m.Header.FirstAcquirer, m.Header.DeliveryCount - before.Header.DeliveryCount}, []any{false, test.counts}, name)
			s.settle(m, released)
		}
	})
}

// A repeated release must not take the message from its next consumer.
func TestReleaseThroughALeaderChange(t *testing.T) {
	for step := range 6 {
		run(t, func(c *cluster, s *session) {
			s.fill("q", "m")
			m, next := s.receiver("q").get(), c.connect().begin().receiver("q").grant(9)
			s.settle(m, released)
			s.pass(time.Duration(step) * 1500 * time.Microsecond)
			c.changeLeader()
			m = next.next()
			c.equal([]any{m.Header.DeliveryCount, next.drain(9)}, "[0 []]", step)
			next.settle(m, modified(false, "x-note", "n"))
			m = next.get()
			c.equal([]any{m.Header.DeliveryCount, m.Annotations["x-note"]}, "[1 n]", step)
		})
	}
}

func TestReleaseCountsBeforeTheUpgrade(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "m")
		l := s.receiver("q")
		s.settle(l.get(), released)
		c.equal(l.get().Header.DeliveryCount, 1)
	}, atLevel16)
}

func TestRetryTypeDecidesWhetherAReleaseWaits(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		for kind, want := range map[string]string{"all": "[1s 2s]", "failed": "[0s 1s]"} {
			c.declare(kind, table{"x-delayed-retry-type": kind, "x-delayed-retry-min": 1000})
			s.fill(kind, "m")
			l, waits := s.receiver(kind), []time.Duration{}
			m := l.get()
			for _, outcome := range []wire.Value{released, failed} {
				start := time.Now()
				s.settle(m, outcome)
				m = l.get()
				waits = append(waits, time.Since(start).Round(time.Second))
			}
			c.equal(waits, want, kind)
		}
	})
}
