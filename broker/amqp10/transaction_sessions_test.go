package amqp10_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

// retire gives a delivery of any session an outcome without settling it, as AMQP.Net Lite does.
func (t transaction) retire(l *link, m *message, outcome wire.Value) {
	put(l.session, &wire.Disposition{Receiver: true, First: m.id, State: t.state(outcome)})
}

func (t transaction) postOn(l *link, m any) uint32 {
	return l.transfer(wire.Transfer{State: t.state(nil)}, m)
}

func atLevel16(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(16)) }

func TestTransactionSpansSessions(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		c.declare("full", full)
		failSession := func(s *session) *session {
			put(s, &wire.Detach{Handle: 99})
			s.await(&s.ended)
			return s
		}
		for name, test := range map[string]struct {
			finish func(tx transaction, receiver, sender *link) string
			want   wire.Condition
		}{
			"commit":              {func(tx transaction, _, _ *link) string { return tx.commit() }, "accepted"},
			"detached receiver":   {func(tx transaction, r, _ *link) string { r.detach(); return tx.commit() }, "accepted"},
			"ended sender":        {func(tx transaction, _, s *link) string { s.end(); return tx.commit() }, "accepted"},
			"another coordinator": {func(tx transaction, r, _ *link) string { return r.attach(coordinator).send(tx.discharge(false)) }, "accepted"},
			"ended receiver":      {func(tx transaction, r, _ *link) string { r.end(); return tx.commit() }, wire.TransactionRollback},
			"ended coordinator":   {func(tx transaction, _, _ *link) string { return tx.end() }, clean},
			"failed coordinator":  {func(tx transaction, _, _ *link) string { return failSession(tx.session).ended }, wire.UnattachedHandle},
			"full queue":          {func(tx transaction, _, _ *link) string { tx.publish("full", "m"); return tx.commit() }, wire.TransactionRollback},
			"malformed":           {func(tx transaction, _, s *link) string { tx.postOn(s, yes); return tx.commit() }, wire.TransactionRollback},
			"send on a failed session": {func(tx transaction, _, s *link) string {
				failSession(s.session)
				tx.postOn(s, "m")
				return tx.commit()
			}, wire.TransactionRollback},
			"outcome on a failed session": {func(tx transaction, _, s *link) string {
				failSession(s.session).settle(new(message), tx.state(accepted))
				return tx.commit()
			}, wire.TransactionRollback},
			"send without a link": {func(tx transaction, _, s *link) string {
				s.detach()
				tx.postOn(s, "m")
				return tx.commit()
			}, wire.TransactionRollback},
		} {
			c.declare(name, nil)
			c.declare(name+" out", nil)
			n := c.connect()
			a, b, sender, tx := n.begin().receiver(name), n.begin().receiver(name), n.begin().sender(name+" out"), n.begin().transaction()
			a.fill(name, "a b")
			first, second := a.get(), b.get()
			tx.postOn(sender, large(3<<20))
			tx.postOn(sender, "m")
			a.settle(first, tx.state(accepted))
			tx.retire(b, second, accepted)
			c.equal(test.finish(tx, a, sender), test.want, name)
			want := "[false no error 2 0]"
			if test.want == "accepted" {
				want = "[true no error 0 2]"
			}
			c.equal([]any{b.confirmed[second.id] != nil, b.detach(), c.ready(name), c.ready(name + " out")}, want, name)
			c.equal(c.node.Machine().Totals().UploadBytes, 0, name)
		}
	})
}

// AMQP.Net Lite continues without waiting for the answer to a rollback.
func TestDeliveriesMoveOnDuringADischarge(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("full", full)
		s.fill("q", "a b c")
		l, first, second, refused := s.receiver("q"), s.begin().transaction(), s.begin().transaction(), s.begin().transaction()
		held := l.drain(3)
		first.retire(l, held[0], accepted)
		first.retire(l, held[1], accepted)
		first.postOn(s.sender("q"), large(3<<20))
		first.post(first.discharge(true))
		s.settle(held[0], released)
		second.retire(l, held[1], accepted)
		c.equal([]any{second.commit(), c.ready("q")}, "[accepted 1]")

		refused.publish("full", "m")
		refused.retire(l, held[2], accepted)
		id := refused.post(refused.discharge(false))
		s.settle(held[2], accepted)
		c.equal([]any{refused.outcome(id), s.end(), c.ready("q")}, []any{wire.TransactionRollback, clean, 1})
	})
}

func TestRangeWithARequeuedDeliveryPreventsACommit(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b")
		gone, tx := s.receiver("q"), s.transaction()
		a, b := gone.get(), s.receiver("q").get()
		gone.detach()
		put(s, &wire.Disposition{Receiver: true, First: a.id, Last: some(b.id), Settled: true, State: tx.state(accepted)})
		c.equal([]any{tx.commit(), c.ready("q")}, []any{wire.TransactionRollback, 2})
	})
}

func TestTransactionOfSeveralSessionsDuringAnAlarm(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b")
		sender, l, other := s.sender("q"), s.receiver("q"), s.begin().receiver("q")
		acks, sends, abandoned := s.begin().transaction(), s.begin().transaction(), s.begin().transaction()
		abandoned.publish("q", "never")
		c.setAlarm(true)
		sender.post(large(1100_000))
		sends.postOn(sender, "last")
		id := sends.post(sends.discharge(false))
		acks.retire(l, l.get(), accepted)
		c.equal(acks.commit(), "accepted")

		abandoned.retire(other, other.get(), accepted)
		abandoned.post(abandoned.discharge(false))
		s.pass(quietTime)
		c.equal([]any{abandoned.end(), s.await(&other.ended), sends.outcomes[id]}, []any{clean, wire.IllegalState, "[]"})
		c.setAlarm(false)
		c.equal([]any{sends.outcome(id), l.get(), len(l.get().GetData()), l.drain(9)}, "[accepted b 1100000 [last]]")
	})
}

func TestCommitOfSeveralSessionsThroughALeaderChange(t *testing.T) {
	for step := range 8 {
		run(t, func(c *cluster, s *session) {
			s.fill("q", "a b c")
			a, b, tx := s.receiver("q"), s.begin().receiver("q"), s.begin().transaction()
			tx.retire(a, a.get(), accepted)
			tx.retire(b, b.get(), accepted)
			tx.retire(b, b.get(), released)
			tx.postOn(s.sender("q"), "out")
			id := tx.post(tx.discharge(false))
			s.pass(time.Duration(step) * 1300 * time.Microsecond)
			c.changeLeader()
			c.equal([]any{tx.outcome(id), a.end(), b.end(), tx.receiver("q").drain(9)}, "[accepted no error no error [c out]]", step)
		})
	}
}

func TestTransactionsBeforeTheUpgrade(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b")
		a, b, tx := s.receiver("q"), s.begin().receiver("q"), s.begin().transaction()
		tx.retire(a, a.get(), accepted)
		tx.postOn(b.sender("q"), "c")
		c.equal(tx.commit(), "accepted")
		tx = tx.transaction()
		a.settle(a.get(), tx.state(accepted))
		b.settle(b.get(), tx.state(accepted))
		c.equal([]any{tx.commit(), a.drain(9)}, []any{wire.TransactionRollback, "[b c]"})
	}, atLevel16)
}
