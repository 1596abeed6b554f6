package holder

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// take removes the deliveries that an AMQP acknowledgement names, and calls found for each. The
// caller holds the session's mu.
func (ch *Channel) take(tag uint64, multiple bool, found func(delivery)) error {
	if tag == 0 && multiple {
		if !ch.closed {
			ch.unacked.takeUpTo(ch.lastTag, found)
		}
		return nil
	}
	var last delivery
	ok := !ch.closed
	if ok {
		last, ok = ch.unacked.take(tag)
	}
	if !ok {
		return ch.timedOut.Refuse(ch.number, tag)
	}
	if multiple {
		ch.unacked.takeUpTo(tag, found)
	}
	found(last)
	return nil
}

// SettleTag is broker.Channel.SettleTag.
func (ch *Channel) SettleTag(kind fsm.SettleKind, tag uint64, multiple bool) error {
	defer ch.session.flush()
	return BatchSettlement(ch, kind, tag, multiple)
}

// BatchSettlement is SettleTag, but the leader may hear of it only at SendSettlements. Consecutive
// settlements thus become one operation, and return their credit together.
// Neither is a method, because those are public.
func BatchSettlement(ch *Channel, kind fsm.SettleKind, tag uint64, multiple bool) error {
	s := ch.session
	s.mu.Lock()
	defer s.mu.Unlock()
	settle := func(d delivery) { ch.pushSettlement(kind, false, d) }
	err := ch.take(tag, multiple, settle)
	if err == nil || !ch.timedOut.Has(tag) {
		return err
	}
	if multiple && !ch.closed {
		ch.unacked.takeUpTo(tag, settle)
	}
	return nil
}

// ReportWithheld tells traces why the client has not consumed deliveries. It precedes their settlement.
func ReportWithheld(ch *Channel, reason string, tags []uint64) {
	queues := map[uint64][]uint64{}
	for _, tag := range tags {
		if d, ok := ch.heldFromQueue(tag); ok {
			queues[d.queue] = append(queues[d.queue], d.sequence)
		}
	}
	for queue, sequences := range queues {
		ch.session.notify(&link.Notice{Kind: link.Withheld, Number: queue, Tags: dispatch.ToRuns(sequences),
			Outcome: &link.Outcome{Message: reason}})
	}
}

// SendSettlements sends what BatchSettlement has collected.
func SendSettlements(s *Session) { s.flush() }

// pushSettlement adds the settlement of a delivery to the log. It extends the last operation if that
// is a like settlement that no leader has seen. The caller holds the session's mu.
func (ch *Channel) pushSettlement(kind fsm.SettleKind, auto bool, d delivery) {
	s := ch.session
	d.consumer.settled(kind, d.sequence)
	last := s.log.tail() - 1
	op := s.log.at(last)
	if op == nil || last < s.sent || op.answered ||
		op.kind != settleOp || op.channel != ch || op.settle != kind || op.auto != auto {
		op = s.push(settleOp, ch)
		op.settle, op.auto, op.from = kind, auto, s.settling.tail()
	}
	*s.settling.push() = d
	op.count++
}

// Recover is broker.Channel.Recover.
func (ch *Channel) Recover(ctx context.Context) error {
	if err := ch.SettleTag(fsm.Return, 0, true); err != nil {
		return err
	}
	return ch.session.Settled(ctx)
}
