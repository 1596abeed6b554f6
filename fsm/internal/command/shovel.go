package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// MaxEnqueued is the maximum number of messages in an Enqueue.
const MaxEnqueued = 1024

// Enqueue appends messages that another broker has already routed to the named queue of their
// Vhost. A message keeps its exchange and routing key, which need not match any binding. It is
// neither delayed nor deduplicated, and its CC and BCC headers have no effect.
//
// Enqueue stops at the first message that it refuses, so that none overtakes another, and then fails
// with NotFound, ResourceLocked for an exclusive queue, ContentTooLarge or QueueFull. In any case,
// Result.Messages counts the messages appended. It needs feature level 3.
type Enqueue struct {
	Queue    string
	Messages []Publish // Producer and Sequence are ignored
}

func (Enqueue) opcode() Opcode { return OpEnqueue }

func (c Enqueue) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(wire.AppendArray(b, 2), c.Queue), uint64(len(c.Messages)))
	for i := range c.Messages {
		b = c.Messages[i].encode(b)
	}
	return b
}

func (c *Enqueue) size() int {
	n := len(c.Queue)
	for i := range c.Messages {
		n += Size(&c.Messages[i])
	}
	return n
}

func decodeEnqueue(d *Decoder) Command {
	return d.enqueue()
}

func (d *Decoder) enqueue() *Enqueue {
	d.ExpectArray(2)
	c := &Enqueue{Queue: d.Str()}
	n := d.Uint()
	if n > MaxEnqueued || n > uint64(d.Len()) {
		d.Fail()
		return c
	}
	c.Messages = make([]Publish, n)
	for i := range c.Messages {
		d.Publish(&c.Messages[i])
	}
	return c
}

// CopyToStream is an Enqueue of messages from another stream, in which they have the ascending
// Sequences. A message keeps its sequence, unless the stream has assigned that already, in which
// case it gets the next one. A copy's sequence is thus never below the original's.
//
// The stream's cursor named Cursor records the sequence in the other stream at which the copy
// continues, atomically with the messages. It counts as 1 while it does not exist. Unless it is at
// From, the command fails with ResourceLocked and has no effect, so no message is copied twice or
// left out. It needs feature level 7.
type CopyToStream struct {
	Enqueue
	Sequences []uint64 // one for each message; the first is at least From
	Cursor    string
	From      uint64
	// Origins is empty, or has a value for each message by which the copier recognizes the other stream.
	// The cursor keeps that of the last copied message. It needs feature level 28.
	Origins []uint64
}

func (CopyToStream) opcode() Opcode { return OpCopyToStream }

func (c CopyToStream) appendTo(b []byte) []byte {
	fields := 4
	if len(c.Origins) > 0 {
		fields = 5
	}
	b = appendPerMessage(c.Enqueue.appendTo(wire.AppendArray(b, fields)), c.Sequences)
	b = wire.AppendUint(wire.AppendString(b, c.Cursor), c.From)
	if len(c.Origins) > 0 {
		b = appendPerMessage(b, c.Origins)
	}
	return b
}

func (c *CopyToStream) size() int {
	return c.Enqueue.size() + 9*(len(c.Sequences)+len(c.Origins)) + len(c.Cursor)
}

func decodeCopyToStream(d *Decoder) Command {
	fields := d.Array()
	c := &CopyToStream{Enqueue: *d.enqueue(), Sequences: d.perMessage(), Cursor: d.Str(), From: d.Uint()}
	if fields == 5 {
		c.Origins = d.perMessage()
	}
	if fields != 4 && len(c.Origins) == 0 {
		d.Fail()
	}
	return c
}

func appendPerMessage(b []byte, values []uint64) []byte {
	b = wire.AppendUint(b, uint64(len(values)))
	for _, v := range values {
		b = wire.AppendUint(b, v)
	}
	return b
}

// perMessage reads a value for each message of an Enqueue.
func (d *Decoder) perMessage() []uint64 {
	n := d.Uint()
	if n > MaxEnqueued {
		d.Fail()
		return nil
	}
	values := make([]uint64, n)
	for i := range values {
		values[i] = d.Uint()
	}
	return values
}

// PutShovelPosition stores a shovel's position. It fails with NotFound if the shovel does not exist
// or, without Create, has no position. A shovel that is still stopping therefore cannot pass its
// position to a new one of the same name. It needs feature level 7.
type PutShovelPosition struct {
	Vhost       uint64
	Name, Value string
	Create      bool
}

func (PutShovelPosition) opcode() Opcode { return OpPutShovelPosition }

func (c PutShovelPosition) appendTo(b []byte) []byte {
	return wire.AppendBool(appendStrings(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.Name, c.Value), c.Create)
}

func decodePutShovelPosition(d *Decoder) Command {
	d.ExpectArray(4)
	return &PutShovelPosition{Vhost: d.Uint(), Name: d.Str(), Value: d.Str(), Create: d.Bool()}
}

// PutShovel is PutParameter for a shovel, and also records who sets it. It needs feature level 9.
type PutShovel struct {
	Vhost              uint64
	Name, Value        string
	SetterKind, Setter string // see fsm.SetByUser
	SetterNumber       uint64 // of a stored user, who counts as deleted unless it still has it; otherwise 0
	// Checked holds the vhosts in which the setter's permissions were checked. The command fails with
	// NotFound if one no longer exists.
	Checked []uint64
}

// maxChecked exceeds the number of URIs that fit into a parameter.
const maxChecked = 4096

func (PutShovel) opcode() Opcode { return OpPutShovel }

func (c PutShovel) appendTo(b []byte) []byte {
	b = appendStrings(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Name, c.Value, c.SetterKind, c.Setter)
	b = wire.AppendUint(wire.AppendUint(b, c.SetterNumber), uint64(len(c.Checked)))
	for _, vhost := range c.Checked {
		b = wire.AppendUint(b, vhost)
	}
	return b
}

func decodePutShovel(d *Decoder) Command {
	d.ExpectArray(7)
	c := &PutShovel{Vhost: d.Uint(), Name: d.Str(), Value: d.Str(), SetterKind: d.Str(), Setter: d.Str(),
		SetterNumber: d.Uint()}
	n := d.Uint()
	if n > maxChecked {
		d.Fail()
		return c
	}
	for range n {
		c.Checked = append(c.Checked, d.Uint())
	}
	return c
}

// PutUpstream is PutShovel for a federation upstream. It needs feature level 14.
type PutUpstream PutShovel

func (PutUpstream) opcode() Opcode { return OpPutUpstream }

func (c PutUpstream) appendTo(b []byte) []byte { return PutShovel(c).appendTo(b) }

func decodePutUpstream(d *Decoder) Command { return (*PutUpstream)(decodePutShovel(d).(*PutShovel)) }

// Forward publishes the messages of a shovel one after another, and withholds the copies for full
// queues. A queue that is in Skip, or has been passed over, gets no later message either, so that the
// shovel can keep its order. It needs feature level 15. Leaders propose PublishOrDefer instead, so it
// occurs only in stored logs.
//
// Result.Parts holds a Result for each message, whose own Parts name those queues by ascending Queue.
// A refused message ends the command, and the later ones get its Result. If it is the first, that is
// the Result of the command.
type Forward struct {
	Transaction          // only publishes
	Skip        []uint64 // queue numbers
	// Only, unless it is 0, is the queue that gets the messages in place of routing. If it no longer
	// exists, they are dropped.
	Only uint64
}

func (Forward) opcode() Opcode { return OpForward }

func (c Forward) appendTo(b []byte) []byte {
	b = wire.AppendUint(c.Transaction.appendTo(wire.AppendArray(b, 3)), uint64(len(c.Skip)))
	for _, queue := range c.Skip {
		b = wire.AppendUint(b, queue)
	}
	return wire.AppendUint(b, c.Only)
}

func decodeForward(d *Decoder) Command {
	d.ExpectArray(3)
	c := new(Forward)
	if t, ok := decodeTransaction(d).(*Transaction); ok {
		c.Transaction = *t
	}
	for n := d.Uint(); n > 0 && !d.Failed(); n-- {
		c.Skip = append(c.Skip, d.Uint())
	}
	c.Only = d.Uint()
	return c
}

// PublishOrDefer publishes the messages of a shovel one after another. The copies for a full queue wait
// until it has capacity, and later ones wait behind them. It needs feature level 16.
//
// A message is refused for all its queues if at least Messages and at least Bytes already wait for one
// of them. It is also refused if a full queue is its exchange's only destination.
//
// Result.Parts holds a Result for each message. A refused message ends the command, and the later ones
// get its Result. If it is the first, that is the Result of the command.
type PublishOrDefer struct {
	Transaction     // only publishes
	Messages, Bytes uint64
}

func (PublishOrDefer) opcode() Opcode { return OpPublishOrDefer }

func (c PublishOrDefer) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(c.Transaction.appendTo(wire.AppendArray(b, 3)), c.Messages), c.Bytes)
}

func decodePublishOrDefer(d *Decoder) Command {
	d.ExpectArray(3)
	c := new(PublishOrDefer)
	if t, ok := decodeTransaction(d).(*Transaction); ok {
		c.Transaction = *t
	}
	c.Messages, c.Bytes = d.Uint(), d.Uint()
	return c
}
