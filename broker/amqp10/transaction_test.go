package amqp10_test

import (
	"testing"
	"time"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

type transaction struct {
	*link // to the coordinator
	id    wire.Value
}

var (
	coordinator = wire.Attach{Target: wire.TypeCoordinator.Of()}
	declare     = wire.TypeAMQPValue.Describe(wire.TypeDeclare.Of())
)

func (s *session) transaction() transaction {
	s.Helper()
	l := s.attach(coordinator)
	id := l.post(declare)
	s.equal(l.outcome(id), "declared")
	return transaction{l, s.outcomes[id].Field(0)}
}

func (t transaction) state(outcome wire.Value) wire.Value {
	return wire.TypeTransactionalState.Of(t.id, outcome)
}

func (t transaction) publish(address string, m any) string {
	l := t.sender(address)
	return l.outcome(l.transfer(wire.Transfer{State: t.state(nil)}, m))
}

func (t transaction) accept(m *message, settled bool) {
	put(t.session, &wire.Disposition{Receiver: true, First: m.id, Settled: settled, State: t.state(accepted)})
}

func (t transaction) discharge(fail bool) wire.Value {
	return wire.TypeAMQPValue.Describe(wire.TypeDischarge.Of(t.id, wire.Boolean(fail)))
}

func (t transaction) commit() string   { return t.send(t.discharge(false)) }
func (t transaction) rollback() string { return t.send(t.discharge(true)) }

func TestTransactionsAreAtomic(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("full", full)
		for name, test := range map[string]struct {
			finish func(transaction) string
			want   wire.Condition
		}{
			"commit":        {transaction.commit, "accepted"},
			"rollback":      {transaction.rollback, "accepted"},
			"detach":        {transaction.detach, clean},
			"full queue":    {func(t transaction) string { t.publish("full", "m"); return t.commit() }, wire.TransactionRollback},
			"missing queue": {func(t transaction) string { t.publish("", addressed("none")); return t.commit() }, wire.TransactionRollback},
			"malformed":     {func(t transaction) string { t.publish("q", yes); return t.commit() }, wire.TransactionRollback},
			"too large": {func(t transaction) string {
				l := t.sender("q")
				for l.outcome(l.transfer(wire.Transfer{State: t.state(nil)}, large(30_000))) == "accepted" {
				}
				return t.commit()
			}, wire.TransactionRollback},
			"incomplete": {func(t transaction) string {
				t.sender("q").transfer(wire.Transfer{State: t.state(nil), More: true}, "m")
				return t.commit()
			}, wire.TransactionRollback},
		} {
			c.declare(name, nil)
			c.declare(name+" out", nil)
			s.fill(name, "settled unsettled detached")
			l, gone, tx, before := s.receiver(name), s.receiver(name), s.transaction(), c.ready("q")
			held := l.drain(2)
			tx.accept(held[0], true)
			tx.accept(held[1], false)
			tx.accept(gone.get(), false)
			gone.detach()
			c.equal([]any{tx.publish("q", "m"), tx.publish(name+" out", large(1100_000)), tx.publish("/topic/none", "m")},
				"[accepted accepted accepted]")
			counts := func() []int { return []int{c.ready(name), c.ready(name + " out"), c.ready("q") - before} }
			c.equal(counts(), "[0 0 0]", name)
			c.equal(test.finish(tx), test.want, name)
			want := "[[2 0 0] false no error 3]"
			if name == "commit" {
				want = "[[0 1 1] true no error 0]"
			}
			c.equal([]any{counts(), s.confirmed[held[1].id] != nil, l.detach(), c.ready(name)}, want, name)
			c.equal(c.node.Machine().Totals().UploadBytes, 0, name)
		}
	})
}

func TestConcurrentTransactions(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		a, b, l := s.transaction(), s.transaction(), s.receiver("q")
		a.publish("q", "a")
		b.publish("q", "b")
		s.fill("q", "plain")
		c.equal([]any{b.commit(), a.rollback()}, "[accepted accepted]")
		c.equal([]any{b.commit(), a.publish("q", "late")}, []any{wire.UnknownTransaction, wire.UnknownTransaction})
		held := l.drain(9)
		c.equal(held, "[plain b]")

		a, b = s.transaction(), s.transaction() // a delivery moves on without waiting for the rollback
		a.accept(held[0], false)
		a.post(a.discharge(true))
		s.settle(held[0], b.state(modified(false, "x-note", "n")))
		c.equal([]any{b.commit(), l.get().Annotations["x-note"]}, "[accepted n]")

		a, b = s.transaction(), s.transaction() // a delivery cannot be in both
		a.accept(held[1], false)
		b.accept(held[1], true)
		c.equal([]any{b.commit(), a.rollback(), c.ready("q")}, []any{wire.TransactionRollback, "accepted", 1})

		a = s.transaction() // the client repeats a state after its rollback
		m := l.get()
		a.accept(m, false)
		c.equal([]any{a.rollback(), c.ready("q")}, "[accepted 0]")
		a.accept(m, true)
		c.equal(c.ready("q"), 1)

		c.equal(a.send("m"), wire.DecodeError)
		c.equal(a.send(wire.TypeAMQPValue.Describe(wire.TypeDeclare.Of(text("global")))), wire.NotImplemented)
		for range 16 {
			c.equal(a.send(declare), "declared")
		}
		c.equal(a.send(declare), wire.ResourceLimitExceeded)
		a.accept(l.get(), true)
		c.equal([]any{l.await(&l.detached), c.ready("q")}, []any{wire.UnknownTransaction, 2})
	})
}

func TestCommitThroughALeaderChange(t *testing.T) {
	for step := range 8 {
		run(t, func(c *cluster, s *session) {
			s.fill("q", "in")
			tx, l := s.transaction(), s.receiver("q")
			tx.accept(l.get(), step%2 == 0)
			tx.publish("q", "out")
			id := tx.post(tx.discharge(false))
			s.pass(time.Duration(step) * 1300 * time.Microsecond)
			c.changeLeader()
			c.equal([]any{tx.outcome(id), s.end(), s.begin().receiver("q").drain(9)}, "[accepted no error [out]]", step)
		})
	}
}

// The disposition comes earlier in each round, until it precedes the timeout.
func TestConsumerTimeoutPreventsACommit(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("timed", table{"x-consumer-timeout": 1000})
		s.fill("timed", "a")
		s.fill("q", "b c")
		for wait := time.Duration(0); !c.Failed(); wait -= time.Millisecond {
			s = c.connect().begin()
			s.pass(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
			tx, l, others := s.transaction(), s.receiver("timed"), s.receiver("q").drain(2)
			m := l.get()
			if start := time.Now(); wait == 0 {
				s.await(&s.closed)
				wait = time.Since(start)
				continue
			}
			s.pass(wait)
			for _, m := range []*message{others[0], m, others[1]} {
				tx.accept(m, true)
			}
			commit := tx.post(tx.discharge(false))
			s.until("an outcome or a close", func() bool { return s.outcomes[commit] != nil || s.closed != "" })
			ready := []int{c.ready("timed"), c.ready("q")}
			if s.outcomes[commit].Descriptor() == wire.TypeAccepted {
				c.equal(ready, "[0 0]")
				return
			}
			c.equal(s.await(&s.closed), wire.ConnectionForced, wait)
			c.equal(ready, "[1 2]", wait)
		}
	})
}
