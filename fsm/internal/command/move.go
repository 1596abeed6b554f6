package command

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// DeadLetter atomically removes a dying message from its queue and routes it to the queue's
// dead-letter exchange. It has no effect if the message is not dying.
//
// Message is the message as it was published: Exchange, RoutingKey, Properties including BCC, and
// Body or Upload. Apply derives the destinations and the new headers. Deaths is the number of
// leading x-death entries that the broker wrote. A client may have written the others, so their
// counts are continued but cycle detection ignores them.
//
// Result.Routed is the number of queues reached. An unroutable message is dropped, unless the queue
// has x-dead-letter-strategy at-least-once: then it stays, and the result is NotFound.
type DeadLetter struct {
	Queue, Sequence uint64
	Deaths          uint8
	Message         Publish
}

func (DeadLetter) opcode() Opcode { return OpDeadLetter }

func (c DeadLetter) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), c.Sequence)
	return c.Message.encode(wire.AppendUint(b, uint64(c.Deaths)))
}

func decodeDeadLetter(d *Decoder) Command {
	d.ExpectArray(3)
	dead := &DeadLetter{Queue: d.Uint(), Sequence: d.Uint()}
	deaths := d.Uint()
	dead.Deaths = uint8(deaths)
	if deaths > math.MaxUint8 {
		d.Fail()
	}
	d.Publish(&dead.Message)
	return dead
}

// Release atomically removes a due message from one of the delay queues and routes it, with its
// x-delay header negated. It has no effect if the message is missing or not yet due at the batch
// clock.
//
// Message is the message as it was published: Exchange, RoutingKey, Properties including BCC, and
// Body or Upload. Result.Messages is 1 if the message was due, and Result.Routed is the number of
// queues reached. The message is dropped if its exchange is gone or no binding matches. A scheduled or
// deferred message is not routed, but enters its queue.
type Release struct {
	Queue, Sequence uint64
	Message         Publish
}

func (Release) opcode() Opcode { return OpRelease }

func (c Release) appendTo(b []byte) []byte {
	return c.Message.encode(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Sequence))
}

func decodeRelease(d *Decoder) Command { return d.release() }

func (d *Decoder) release() *Release {
	d.ExpectArray(2)
	r := &Release{Queue: d.Uint(), Sequence: d.Uint()}
	d.Publish(&r.Message)
	return r
}

// MaxMoved is the maximum number of messages in one Move.
const MaxMoved = 1024

// Moved is one message of a Move.
type Moved struct {
	Sequence uint64
	To       uint64 // destination queue number, or 0 to route through Message.Exchange
	// Message is the message as it will be enqueued. Only Exchange, RoutingKey, Properties, and
	// Body or Upload are used.
	Message Publish
}

// Move atomically moves messages from a queue to another queue or through an exchange, so a message
// is never duplicated or lost. The broker must not list unacknowledged messages, nor deliver a
// listed message before the command is applied (rule 3). Messages that are gone, await
// dead-lettering or have expired are skipped, and unroutable messages stay where they are.
//
// Result.Messages is the number moved. Result.Parts holds a Result for each message, in order, with
// the number of queues reached in Routed or the reason why the message stayed in Code.
//
// Queue may hold scheduled messages. Each then needs a To, where it keeps its due time. Queue
// may also be a part of the trash, whose messages need a To and always stay within limits.
type Move struct {
	Queue    uint64
	Messages []Moved // at most MaxMoved
	// WithinLimits refuses a message with QueueFull if a destination would drop any message for it, or
	// has refused an earlier one of this command. It needs feature level 21.
	WithinLimits bool
}

func (Move) opcode() Opcode { return OpMove }

func (c Move) appendTo(b []byte) []byte {
	if c.WithinLimits {
		b = wire.AppendBool(wire.AppendArray(b, 3), true)
	} else {
		b = wire.AppendArray(b, 2)
	}
	b = wire.AppendUint(wire.AppendUint(b, c.Queue), uint64(len(c.Messages)))
	for i := range c.Messages {
		m := &c.Messages[i]
		b = m.Message.encode(wire.AppendUint(wire.AppendUint(b, m.Sequence), m.To))
	}
	return b
}

func (c *Move) size() int {
	n := 0
	for i := range c.Messages {
		n += 32 + Size(&c.Messages[i].Message)
	}
	return n
}

func decodeMove(d *Decoder) Command {
	fields := d.Array()
	c := &Move{WithinLimits: fields == 3 && d.Bool()}
	if fields != 2 && !c.WithinLimits {
		d.Fail()
	}
	c.Queue = d.Uint()
	n := d.Uint()
	if n > MaxMoved || n*3 > uint64(d.Len()) {
		d.Fail()
		return c
	}
	c.Messages = make([]Moved, n)
	for i := range c.Messages {
		m := &c.Messages[i]
		m.Sequence, m.To = d.Uint(), d.Uint()
		d.Publish(&m.Message)
	}
	return c
}
