package amqp10

import (
	"strconv"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// maxTransactions limits the undischarged transactions that a session has declared.
const maxTransactions = 16

// transaction is a local transaction, which any session of the connection may use. The reader owns it
// until it queues the commit.
type transaction struct {
	*frontend.Transaction
	id          amqp10.Value
	coordinator *inbound                     // its session buffers the work, and runs the commit
	failure     atomic.Pointer[amqp10.Error] // why it can only be rolled back; any goroutine may set it
	concluded   chan struct{}                // closed once it no longer decides about its deliveries

	discharged bool                            // only the reader uses it
	incomplete int                             // transfers that have not arrived whole
	senders    [maxSessions]bool               // the sessions that have sent messages
	queues     map[string]bool                 // that its messages are addressed to
	retired    map[*session]map[uint32]retired // by delivery ID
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
	case !t.coordinator.session.IsOpen():
		return rolledBack(errSessionEnded)
	case t.failure.Load() != nil:
		return amqp10.Errorf(amqp10.TransactionRollback, "the transaction cannot commit: %s", t.failure.Load().Description)
	}
	return nil
}

// isConcluded reports whether t, which may be nil, has settled or put back its deliveries.
func (t *transaction) isConcluded() bool {
	if t == nil {
		return true
	}
	select {
	case <-t.concluded:
		return true
	default:
		return false
	}
}

// noteSettled records whether the client has since settled a delivery that is part of t.
func (t *transaction) noteSettled(d delivery, settled bool) {
	list := t.retired[d.link.session]
	list[d.id] = retired{d, list[d.id].outcome, settled || list[d.id].settled}
}

func (n *connection) findTransaction(id amqp10.Value) (*transaction, error) {
	for _, s := range &n.sessions {
		if s == nil {
			continue
		}
		if t := s.transactions[string(id.Bytes())]; t != nil {
			return t, nil
		}
	}
	return nil, amqp10.Errorf(amqp10.UnknownTransaction, "this connection has no transaction %.32q", id.Bytes())
}

// discard drops a frame of a session that has ended. A transaction that it names cannot commit.
func (n *connection) discard(f *amqp10.Frame) {
	var state amqp10.Value
	switch f.Body.Descriptor() {
	case amqp10.TypeTransfer:
		n.reportIgnoredTransfer()
		state = f.Body.Field(7)
	case amqp10.TypeDisposition:
		state = f.Body.Field(4)
	}
	if state.Descriptor() != amqp10.TypeTransactionalState {
		return
	}
	if t, err := n.findTransaction(state.Field(0)); err == nil {
		t.fail(errSessionEnded)
	}
}

// coordinate handles a declare or a discharge.
func (l *inbound) coordinate(r receipt, m *amqp10.Message) error {
	s, command := l.session, bodyValue(m)
	switch {
	case command.Descriptor() == amqp10.TypeDischarge:
		t, err := s.conn.findTransaction(command.Field(0))
		if err != nil {
			return l.refuse(r, err)
		}
		if fail := command.Field(1).Number() != 0; fail {
			t.rollBack(func() { l.answer(r, accepted) })
		} else {
			l.commit(r, t)
		}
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
	t := &transaction{id: amqp10.Binary.Text(id), coordinator: l, concluded: make(chan struct{}),
		queues: map[string]bool{}, retired: map[*session]map[uint32]retired{}}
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
	r.tx.senders[l.session.number] = true
	if err := r.tx.AddPublish(&m); err != nil {
		return err
	}
	return l.session.DoQuick(0, func() error {
		l.answer(r, accepted)
		return nil
	})
}

var errNotOutstanding = amqp10.Errorf(amqp10.IllegalState, "a delivery had already been settled or requeued")

// settleInTransaction handles a disposition. lost says that list lacks deliveries that it names.
func (s *session) settleInTransaction(id amqp10.Value, list []delivery, lost bool, o settlement) error {
	t, err := s.conn.findTransaction(id)
	if t != nil && lost {
		t.fail(errNotOutstanding)
	}
	for _, d := range list {
		switch {
		case t != nil && d.tx != nil && !d.tx.discharged:
			d.tx.noteSettled(d, o.settled)
			if d.tx != t {
				t.fail(errNotOutstanding)
			}
		case t != nil && !d.tx.isConcluded(): // its commit is in flight
			t.fail(errNotOutstanding)
			if o.settled {
				s.settleLater(d, afterRollback)
			}
		case t != nil:
			if err := s.retire(t, d, o); err != nil {
				return err
			}
		case d.tx != nil && d.tx.discharged && o.settled: // it repeats its state; a rollback left it no outcome
			if err := s.settle(d, afterRollback); err != nil {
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
	if t.retired[s] == nil {
		t.retired[s] = map[uint32]retired{}
	}
	t.retired[s][d.id] = retired{d, o.outcome, o.settled}
	if err := s.Take(d.tag); err != nil {
		t.fail(err)
	}
	if err := t.checkOpen(); err != nil {
		t.fail(err)
		return nil
	}
	if o.annotations != nil {
		t.coordinator.session.Do(len(o.annotations), func() error {
			if err := s.annotate(d, o.annotations); err != nil {
				t.fail(err)
			}
			return nil
		})
	}
	return t.AddSettlement(s.Channel, d.link.kindOf(o), d.tag)
}
