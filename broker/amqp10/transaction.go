package amqp10

import (
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// maxTransactions limits the undischarged transactions of a session.
const maxTransactions = 16

// transaction is a local transaction. The reader owns it until it queues the discharge.
type transaction struct {
	*frontend.Transaction
	id          amqp10.Value
	coordinator *inbound
	failure     atomic.Pointer[amqp10.Error] // why it can only be rolled back; any goroutine may set it

	discharged bool               // only the reader uses it
	incomplete int                // transfers that have not arrived whole
	queues     map[string]bool    // that its messages are addressed to
	retired    map[uint32]retired // by delivery ID
}

// retired is a delivery that has an outcome that is not applied yet.
type retired struct {
	delivery
	outcome amqp10.Descriptor
	settled bool
}

func (t *transaction) fail(err error) { t.failure.CompareAndSwap(nil, errorOf(err)) }

// checkOpen returns why t, which may be nil, takes no more messages.
func (t *transaction) checkOpen() error {
	switch {
	case t == nil:
	case t.discharged:
		return amqp10.Errorf(amqp10.UnknownTransaction, "the transaction was discharged during the transfer")
	case t.failure.Load() != nil:
		return amqp10.Errorf(amqp10.TransactionRollback, "the transaction cannot commit: %s", t.failure.Load().Description)
	}
	return nil
}

// noteSettled records whether the client has since settled a delivery that is part of t.
func (t *transaction) noteSettled(d delivery, settled bool) {
	t.retired[d.id] = retired{d, t.retired[d.id].outcome, settled || t.retired[d.id].settled}
}

func (s *session) findTransaction(id amqp10.Value) (*transaction, error) {
	if t := s.transactions[string(id.Bytes())]; t != nil {
		return t, nil
	}
	return nil, amqp10.Errorf(amqp10.UnknownTransaction, "this session has no transaction %.32q", id.Bytes())
}

// coordinate handles a declare or a discharge.
func (l *inbound) coordinate(r receipt, m *amqp10.Message) error {
	s, command := l.session, bodyValue(m)
	switch {
	case command.Descriptor() == amqp10.TypeDischarge:
		t, err := s.findTransaction(command.Field(0))
		if err != nil {
			return l.refuse(r, err)
		}
		s.discharge(t, command.Field(1).Number() == 0, func(err error) {
			switch {
			case err == nil:
				l.answer(r, accepted)
			case r.settled:
				l.fail(err)
			default:
				l.answer(r, rejected(err))
			}
		})
		return nil
	case command.Descriptor() != amqp10.TypeDeclare || r.settled:
		return l.refuse(r, amqp10.Errorf(amqp10.DecodeError, "a coordinator accepts only an unsettled declare, or a discharge"))
	case command.Field(0).Kind() != amqp10.Null:
		return l.refuse(r, amqp10.Errorf(amqp10.NotImplemented, "distributed transactions are not supported"))
	case len(s.transactions) >= maxTransactions:
		return l.refuse(r, amqp10.Errorf(amqp10.ResourceLimitExceeded, "a session may have at most %d transactions", maxTransactions))
	}
	s.conn.lastTransaction++
	id := strconv.FormatUint(s.conn.lastTransaction, 10)
	t := &transaction{id: amqp10.Binary.Text(id), coordinator: l, queues: map[string]bool{}, retired: map[uint32]retired{}}
	t.Transaction, s.transactions[id] = s.NewTransaction(t.fail), t
	l.answer(r, amqp10.TypeDeclared.Of(t.id))
	return nil
}

// bodyValue returns the content of an amqp-value body, or nil.
func bodyValue(m *amqp10.Message) amqp10.Value {
	if v := amqp10.Value(m.Body); v.Descriptor() == amqp10.TypeAMQPValue {
		return v.Content()
	}
	return nil
}

// publishInTransaction buffers a message. Its outcome is provisional until the commit.
func (l *inbound) publishInTransaction(r receipt, m frontend.Message) error {
	if (address{exchange: m.Exchange, key: m.RoutingKey}).isQueue() {
		r.tx.queues[m.RoutingKey] = true
	}
	if err := r.tx.Within(func() error { return l.session.Publish(&m) }); err != nil {
		return err
	}
	return l.session.DoQuick(0, func() error {
		l.answer(r, accepted)
		return nil
	})
}

var errNotOutstanding = amqp10.Errorf(amqp10.IllegalState, "a delivery had already been settled or requeued")

func (s *session) settleInTransaction(id amqp10.Value, list []delivery, o settlement) error {
	t, err := s.findTransaction(id)
	if t != nil && len(list) == 0 {
		t.fail(errNotOutstanding)
	}
	for _, d := range list {
		switch {
		case t != nil && d.tx != nil && !d.tx.discharged:
			if d.tx.noteSettled(d, o.settled); d.tx != t {
				t.fail(errNotOutstanding)
			}
		case t != nil:
			if err := s.retire(t, d, o); err != nil {
				return err
			}
		case d.tx != nil && d.tx.discharged && o.settled: // it repeats its state; a rollback left it no outcome
			if err := s.settle(d, settlementOf(nil, true)); err != nil {
				return err
			}
		default:
			d.link.fail(err)
		}
	}
	return nil
}

// retire adds a delivery's outcome to a transaction.
func (s *session) retire(t *transaction, d delivery, o settlement) error {
	d.tx = t
	s.unsettled.replace(d)
	t.retired[d.id] = retired{d, o.outcome, o.settled}
	fail := func(err error) error {
		if err != nil {
			t.fail(err)
		}
		return nil
	}
	if o.annotations != nil {
		s.Do(len(o.annotations), func() error { return fail(s.annotate(d, o.annotations)) })
	}
	return t.Within(func() error { return s.Settle(o.kind, d.tag, false, fail) })
}

// abandonTransactions rolls back what a detached coordinator link has declared.
func (s *session) abandonTransactions(l *inbound) {
	for _, t := range s.transactions {
		if t.coordinator == l {
			s.discharge(t, false, func(error) {})
		}
	}
}

// discharge queues a commit or a rollback. done is not called if the result is unknown.
func (s *session) discharge(t *transaction, commit bool, done func(error)) {
	delete(s.transactions, string(t.id.Bytes()))
	t.discharged = true
	if t.incomplete > 0 {
		t.fail(amqp10.Errorf(amqp10.IllegalState, "a message was incomplete, or its link had been detached"))
	}
	s.Do(0, func() (err error) {
		if commit {
			err = s.commit(t)
		}
		if interrupted(err) {
			return err
		}
		t.Rollback() // does nothing after a commit
		s.conclude(t, commit && err == nil)
		if err != nil {
			err = amqp10.Errorf(amqp10.TransactionRollback, "the transaction was rolled back: %s", errorOf(err).Description)
		}
		done(err)
		return nil
	})
}

func (s *session) commit(t *transaction) error {
	if err := t.failure.Load(); err != nil {
		return err
	}
	for queue := range t.queues { // a commit would drop their messages, which cannot be released any more
		if err := s.checkQueue(queue); err != nil {
			return err
		}
	}
	return t.Commit()
}

// conclude settles the deliveries of a committed transaction. After a rollback they stay on their
// links, except that those which the client can no longer settle are requeued.
func (s *session) conclude(t *transaction, committed bool) {
	var requeue []uint64
	for _, r := range t.retired {
		s.conn.mu.Lock()
		forgotten := r.settled || r.link.state == detached
		s.conn.mu.Unlock()
		switch {
		case committed && !forgotten:
			s.confirmSettlement(r.delivery, r.outcome)
		case !committed && forgotten:
			requeue = append(requeue, r.tag)
		case !committed:
			continue
		}
		s.unsettled.remove(r.id)
	}
	slices.Sort(requeue)
	s.SettleNow(fsm.Return, requeue...)
	t.retired, t.queues = nil, nil
}
