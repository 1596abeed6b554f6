package amqp10

import (
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// settlement is a client's outcome for deliveries that it has received.
type settlement struct {
	outcome     amqp10.Descriptor // 0 if the state is not an outcome
	kind        fsm.SettleKind
	annotations []byte // as headers
	settled     bool   // the client has forgotten the deliveries
}

func settlementOf(state amqp10.Value, settled bool) settlement {
	o := settlement{outcome: state.Descriptor(), kind: fsm.Return, settled: settled}
	switch o.outcome {
	case amqp10.TypeAccepted:
		o.kind = fsm.Acknowledge
	case amqp10.TypeRejected:
		o.kind = fsm.Reject
	case amqp10.TypeReleased:
		o.kind = fsm.Requeue
	case amqp10.TypeModified:
		if undeliverable := state.Field(1).Number() != 0; undeliverable {
			o.kind = fsm.Reject
		} else if failed := state.Field(0).Number() != 0; !failed {
			o.kind = fsm.Requeue
		}
		o.annotations = convert.Modified(state.Field(2))
	default:
		o.outcome = 0
	}
	return o
}

// afterRollback requeues, as failed, a delivery that the client has settled in a failed transaction.
var afterRollback = settlement{outcome: amqp10.TypeModified, kind: fsm.Return, settled: true}

// kindOf returns how o settles a delivery of the link.
func (l *outbound) kindOf(o settlement) fsm.SettleKind {
	if o.outcome == 0 {
		o = settlementOf(l.defaultOutcome, true)
	}
	if o.kind == fsm.Requeue && l.session.conn.server.config.FeatureLevel() < fsm.LevelRequeue {
		return fsm.Return
	}
	return o.kind
}

func (s *session) disposition(body amqp10.Value) error {
	var d amqp10.Disposition
	if err := amqp10.Decode(body, &d); err != nil || !d.Receiver { // the server settles what it receives
		return err
	}
	state, transactional := d.State, d.State.Descriptor() == amqp10.TypeTransactionalState
	if transactional {
		state = state.Field(1)
	}
	o := settlementOf(state, d.Settled)
	if o.outcome == 0 && !o.settled {
		return nil
	}
	s.found = s.unsettled.find(s.found[:0], d.First, d.Last.Or(d.First))
	if transactional {
		partial := uint64(len(s.found)) <= uint64(d.Last.Or(d.First)-d.First)
		lost := len(s.found) == 0 || partial && s.unsettled.tookSince(d.First)
		return s.settleInTransaction(d.State.Field(0), s.found, lost, o)
	}
	for _, d := range s.found {
		if d.tx != nil && !d.tx.discharged { // the transaction decides
			d.tx.noteSettled(d, o.settled)
		} else if err := s.settle(d, o); err != nil {
			return err
		}
	}
	return nil
}

// settle applies an outcome outside of a transaction. A returned error closes the connection.
func (s *session) settle(d delivery, o settlement) (err error) {
	s.unsettled.remove(d.id)
	o.kind = d.link.kindOf(o)
	if o.annotations == nil && d.tx.isConcluded() {
		// The tag is unknown only if the broker has requeued the delivery, which detaches its link.
		err = s.Settle(o.kind, d.tag, false, func(error) error { return nil })
	} else {
		s.settleLater(d, o)
	}
	switch {
	case o.settled:
	case o.kind == fsm.Acknowledge && d.tx == nil: // it has overtaken the queued requests
		s.confirmLater(d, o.outcome)
	default:
		s.Do(0, func() error {
			s.confirmLater(d, o.outcome)
			return nil
		})
	}
	return err
}

// settleLater applies an outcome in a request, after the delivery's commit if one is in flight.
func (s *session) settleLater(d delivery, o settlement) {
	s.unsettled.remove(d.id)
	s.Do(len(o.annotations), func() error {
		if d.tx != nil {
			<-d.tx.concluded // the commit was queued earlier, and ends with the connection at the latest
		}
		if o.annotations != nil && s.annotate(d, o.annotations) != nil {
			o.kind = fsm.Return
		}
		s.SettleNow(o.kind, d.tag)
		return nil
	})
}

// confirmLater confirms a settlement once it is applied. One goroutine waits for all of them.
func (s *session) confirmLater(d delivery, outcome amqp10.Descriptor) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.unconfirmed = append(s.unconfirmed, retired{d, outcome, false}); len(s.unconfirmed) == 1 {
		due := s.unconfirmed
		s.conn.Go(func() { s.confirmAll(due) })
	}
}

func (s *session) confirmAll(due []retired) {
	for len(due) > 0 && s.AwaitApplied() == nil && s.IsOpen() {
		for _, r := range due {
			s.confirmSettlement(r.delivery, r.outcome)
		}
		s.conn.mu.Lock()
		due = append([]retired(nil), s.unconfirmed[len(due):]...)
		s.unconfirmed = due
		s.conn.mu.Unlock()
	}
}

// annotate lets a request add headers to a delivery's message. An error detaches the link.
func (s *session) annotate(d delivery, headers []byte) error {
	err := s.Annotate(s.Context(), d.tag, headers)
	if err != nil {
		s.SetLimit(d.link.tag, 0)
		d.link.fail(err)
	}
	return err
}

// confirmSettlement settles a delivery to which the client has only given an outcome.
func (s *session) confirmSettlement(d delivery, outcome amqp10.Descriptor) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if d.link.state == attached {
		send(s, &amqp10.Disposition{First: d.id, Settled: true, State: outcome.Of()})
	}
}
