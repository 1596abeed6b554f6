package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// PutExchange declares an exchange (AMQP exchange.declare). It creates a missing exchange, succeeds
// if an equivalent one exists, and otherwise fails with PreconditionFailed. Arguments is an AMQP
// field table without its length prefix. Declaring the default exchange, or a new exchange whose
// name starts with "amq.", fails with AccessRefused.
type PutExchange struct {
	Vhost      uint64
	Name       string
	Type       string
	Durable    bool
	AutoDelete bool
	Internal   bool
	Arguments  []byte
}

func (PutExchange) opcode() Opcode { return OpPutExchange }

func (c PutExchange) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Name), c.Type)
	return wire.AppendBin(wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.Durable), c.AutoDelete), c.Internal), c.Arguments)
}

func decodePutExchange(d *Decoder) Command {
	d.ExpectArray(7)
	return &PutExchange{Vhost: d.Uint(), Name: d.Str(), Type: d.Str(), Durable: d.Bool(), AutoDelete: d.Bool(),
		Internal: d.Bool(), Arguments: d.Bin()}
}

// DeleteExchange removes an exchange and its bindings. As in RabbitMQ, deleting a missing exchange
// succeeds. With IfUnused it fails with PreconditionFailed if the exchange is the source of a
// binding.
type DeleteExchange struct {
	Vhost    uint64
	Name     string
	IfUnused bool
}

func (DeleteExchange) opcode() Opcode { return OpDeleteExchange }

func (c DeleteExchange) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 3), c.Vhost), c.Name), c.IfUnused)
}

func decodeDeleteExchange(d *Decoder) Command {
	d.ExpectArray(3)
	return &DeleteExchange{Vhost: d.Uint(), Name: d.Str(), IfUnused: d.Bool()}
}

// PutQueue declares a queue. Name must not be empty; the broker generates the names of server-named
// queues. The result carries Queue, Messages and Created. Redeclaring a queue renews its x-expires
// lease (for a quorum queue, only from feature level 1). An exclusive queue belongs to Owner, and
// other sessions get ResourceLocked.
type PutQueue struct {
	Vhost      uint64
	Name       string
	Durable    bool
	Exclusive  bool
	AutoDelete bool
	Arguments  []byte
	Owner      Session
}

func (PutQueue) opcode() Opcode { return OpPutQueue }

func (c PutQueue) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 8), c.Vhost), c.Name)
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.Durable), c.Exclusive), c.AutoDelete)
	return appendSession(wire.AppendBin(b, c.Arguments), c.Owner)
}

func decodePutQueue(d *Decoder) Command {
	d.ExpectArray(8)
	return &PutQueue{Vhost: d.Uint(), Name: d.Str(), Durable: d.Bool(), Exclusive: d.Bool(), AutoDelete: d.Bool(),
		Arguments: d.Bin(), Owner: d.session()}
}

// DeleteQueue removes a queue with its bindings and messages. Result.Messages is the number of
// ready messages removed. Deleting a missing queue succeeds. Held lists the messages that were
// unacknowledged when the batch was built; IfEmpty ignores them (rule 3). If Number is neither zero
// nor the queue's number, the intended queue is already gone and the command has no effect.
type DeleteQueue struct {
	Vhost   uint64
	Name    string
	Number  uint64
	IfEmpty bool
	Held    []Run
	Session Session
}

func (DeleteQueue) opcode() Opcode { return OpDeleteQueue }

func (c DeleteQueue) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Name)
	b = wire.AppendBool(wire.AppendUint(b, c.Number), c.IfEmpty)
	return appendSession(appendRuns(b, c.Held), c.Session)
}

func decodeDeleteQueue(d *Decoder) Command {
	d.ExpectArray(7)
	return &DeleteQueue{Vhost: d.Uint(), Name: d.Str(), Number: d.Uint(), IfEmpty: d.Bool(), Held: d.runs(nil),
		Session: d.session()}
}

// ConsumerPresence records that a queue got its first consumer (Present) or lost its last one. An
// auto-delete queue is deleted when it loses its last consumer.
type ConsumerPresence struct {
	Queue   uint64
	Present bool
}

func (ConsumerPresence) opcode() Opcode { return OpConsumerPresence }

func (c ConsumerPresence) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Present)
}

func decodeConsumerPresence(d *Decoder) Command {
	d.ExpectArray(2)
	return &ConsumerPresence{Queue: d.Uint(), Present: d.Bool()}
}

// DeleteUnused deletes a queue if it was last used at or before Since, in Unix ms.
type DeleteUnused struct {
	Queue uint64
	Since int64
}

func (DeleteUnused) opcode() Opcode { return OpDeleteUnused }

func (c DeleteUnused) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), uint64(c.Since))
}

func decodeDeleteUnused(d *Decoder) Command {
	d.ExpectArray(2)
	return &DeleteUnused{Queue: d.Uint(), Since: int64(d.Uint())}
}

// UseQueue renews the x-expires lease of a queue without consumers after a get or a passive
// declare.
type UseQueue struct{ Queue uint64 }

func (UseQueue) opcode() Opcode { return OpUseQueue }

func (c UseQueue) appendTo(b []byte) []byte { return wire.AppendUint(wire.AppendArray(b, 1), c.Queue) }

func decodeUseQueue(d *Decoder) Command {
	d.ExpectArray(1)
	return &UseQueue{Queue: d.Uint()}
}

// PauseQueue stops or resumes the deliveries of a queue. It is refused for a stream and for the
// queue of an MQTT client.
type PauseQueue struct {
	Queue  uint64
	Paused bool
}

func (PauseQueue) opcode() Opcode { return OpPauseQueue }

func (c PauseQueue) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Paused)
}

func decodePauseQueue(d *Decoder) Command {
	d.ExpectArray(2)
	return &PauseQueue{Queue: d.Uint(), Paused: d.Bool()}
}

// DestinationKind tells whether a binding's destination is a queue or an exchange.
type DestinationKind uint8

// The destination kinds, numbered as in the native protocol.
const (
	ToQueue    DestinationKind = 0
	ToExchange DestinationKind = 1
)

// PutBinding binds a queue or an exchange to a source exchange. It fails with NotFound unless both
// exist, and with AccessRefused for the default exchange. Bindings with the same ends, key and
// arguments are identical, regardless of the order of the arguments.
type PutBinding struct {
	Vhost       uint64
	Source      string
	Kind        DestinationKind
	Destination string
	Key         string
	Arguments   []byte
	Session     Session
}

func (PutBinding) opcode() Opcode { return OpPutBinding }

func (c PutBinding) appendTo(b []byte) []byte { return appendBinding(b, &c) }

func decodePutBinding(d *Decoder) Command {
	return d.binding()
}

// DeleteBinding removes the binding with exactly these fields. As in RabbitMQ, deleting a missing
// binding succeeds. Removing the last binding of an auto-delete exchange deletes the exchange.
type DeleteBinding struct {
	Vhost       uint64
	Source      string
	Kind        DestinationKind
	Destination string
	Key         string
	Arguments   []byte
	Session     Session
}

func (DeleteBinding) opcode() Opcode { return OpDeleteBinding }

func (c DeleteBinding) appendTo(b []byte) []byte { return appendBinding(b, (*PutBinding)(&c)) }

func decodeDeleteBinding(d *Decoder) Command {
	return (*DeleteBinding)(d.binding())
}

func appendBinding(b []byte, c *PutBinding) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 8), c.Vhost), c.Source)
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, uint64(c.Kind)), c.Destination), c.Key)
	return appendSession(wire.AppendBin(b, c.Arguments), c.Session)
}

func (d *Decoder) binding() *PutBinding {
	d.ExpectArray(8)
	c := &PutBinding{Vhost: d.Uint(), Source: d.Str()}
	kind := d.Uint()
	if kind > uint64(ToExchange) {
		d.Fail()
	}
	c.Kind = DestinationKind(kind)
	c.Destination, c.Key, c.Arguments, c.Session = d.Str(), d.Str(), d.Bin(), d.session()
	return c
}
