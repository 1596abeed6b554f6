package command

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// SettleKind selects what a Settle does to its messages.
type SettleKind uint8

// The kinds of settlement.
const (
	Acknowledge SettleKind = 0 // remove the message
	Reject      SettleKind = 1 // remove the message, dead-lettering it if the queue is so configured
	Return      SettleKind = 2 // requeue the message and count the delivery against the delivery limit
	Unclaim     SettleKind = 3 // make a message that was reserved but not delivered available again
	Requeue     SettleKind = 4 // like Return, but the delivery has not failed and is not counted
	Unseen      SettleKind = 5 // like Requeue, but no application saw the delivery, so it has no backoff
	// Undeliverable moves the message to the trash, because a shovel's destination has no queue for it.
	Undeliverable SettleKind = 6
)

// Requeues reports whether k is Return, Requeue or Unseen.
func (k SettleKind) Requeues() bool { return k == Return || k == Requeue || k == Unseen }

func (k SettleKind) level() uint16 {
	switch k {
	case Requeue:
		return feature.Requeue
	case Unseen:
		return feature.Clients
	case Undeliverable:
		return feature.FullTrash
	}
	return 0
}

// settlementLevel returns the feature level that the settlements of a transaction need.
func settlementLevel(operations []Command) (level uint16) {
	for _, o := range operations {
		if o.opcode() == OpSettle {
			level = max(level, RequiredLevel(o))
		}
	}
	return level
}

// Settle ends the delivery of messages of one queue. Messages that are already gone or await
// dead-lettering are skipped (rule 2). Result.Messages is the number of messages affected.
type Settle struct {
	Queue uint64
	Kind  SettleKind
	Runs  []Run // ascending and disjoint
}

func (Settle) opcode() Opcode { return OpSettle }

func (c Settle) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), uint64(c.Kind)), c.Runs)
}

func decodeSettle(d *Decoder) Command {
	s := new(Settle)
	d.Settle(s)
	return s
}

// Settle decodes a Settle into s, reusing s.Runs.
func (d *Decoder) Settle(s *Settle) {
	d.ExpectArray(3)
	s.Queue = d.Uint()
	kind := d.Uint()
	if kind > uint64(Undeliverable) {
		d.Fail()
	}
	s.Kind, s.Runs = SettleKind(kind), d.runs(s.Runs[:0])
}

// Claim reserves messages of a length-limited queue for delivery (rule 3). A claimed message is not
// ready: it does not count towards the limits, and neither a publish nor an operator can remove it.
// The broker delivers it once the Claim is applied. A claim ends when the message is settled or a
// LeaderStarted is applied.
//
// The fields take effect in this order:
//
//   - Runs claims the listed messages, skipping those that are not live or already claimed.
//   - More claims that many further messages for waiting consumers. It first takes deliverable
//     messages from sequence From on, in delivery order. The remainder become pending claims, which
//     messages take as they arrive, so that they use none of the queue's capacity.
//   - Less cancels up to that many pending claims.
//
// Result.Messages is the number of messages claimed or, if Less is set, the number of pending
// claims cancelled.
type Claim struct {
	Queue      uint64
	Runs       []Run
	More, Less uint64
	From       uint64
}

func (Claim) opcode() Opcode { return OpClaim }

func (c Claim) appendTo(b []byte) []byte {
	b = appendRuns(wire.AppendUint(wire.AppendArray(b, 5), c.Queue), c.Runs)
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.More), c.Less), c.From)
}

func decodeClaim(d *Decoder) Command {
	d.ExpectArray(5)
	return &Claim{Queue: d.Uint(), Runs: d.runs(nil), More: d.Uint(), Less: d.Uint(), From: d.Uint()}
}

// Mark allows the leader to deliver a queue's messages up to sequence Upto in this term. The next
// leader flags those messages as redelivered (rule 11).
type Mark struct {
	Queue uint64
	Upto  uint64
}

func (Mark) opcode() Opcode { return OpMark }

func (c Mark) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Upto)
}

func decodeMark(d *Decoder) Command {
	d.ExpectArray(2)
	return &Mark{Queue: d.Uint(), Upto: d.Uint()}
}

// MarkRuns is a Mark for chosen messages. It withdraws this term's marks from Remove, which must not
// contain an unacknowledged delivery, and then marks Add, which may contain future messages.
type MarkRuns struct {
	Queue       uint64
	Add, Remove []Run
}

func (MarkRuns) opcode() Opcode { return OpMarkRuns }

func (c MarkRuns) appendTo(b []byte) []byte {
	return appendRuns(appendRuns(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), c.Add), c.Remove)
}

func decodeMarkRuns(d *Decoder) Command {
	d.ExpectArray(3)
	return &MarkRuns{Queue: d.Uint(), Add: d.runs(nil), Remove: d.runs(nil)}
}

// Annotate adds Fields, a field table without its length prefix, to the headers of one queue's copy
// of a message. It ignores names that lack the prefix "x-" or that the broker interprets. It has no
// effect on a stream, or unless the message is live and has been requeued DeliveryCount times in
// all. Beyond a limit it fails with ContentTooLarge.
type Annotate struct {
	Queue, Sequence uint64
	DeliveryCount   uint64
	Fields          []byte
}

func (Annotate) opcode() Opcode { return OpAnnotate }

func (c Annotate) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 4), c.Queue), c.Sequence)
	return wire.AppendBin(wire.AppendUint(b, c.DeliveryCount), c.Fields)
}

func decodeAnnotate(d *Decoder) Command {
	d.ExpectArray(4)
	return &Annotate{Queue: d.Uint(), Sequence: d.Uint(), DeliveryCount: d.Uint(), Fields: d.Bin()}
}
