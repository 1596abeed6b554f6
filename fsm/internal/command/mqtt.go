package command

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// A command with an Owner fails with NotAllowed unless that connection has an MQTT session, so a
// connection that was replaced has no effect. An exceeded limit is QueueFull.

// MQTTWill is the message that is published if a connection is lost. There is none if Topic is "".
// Snapshots and links between nodes encode its fields as an array, so they never change.
type MQTTWill struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Topic            string
	Properties, Body []byte // as in a Publish
	Retain           bool
	Delay            uint32 // seconds
}

// MQTTSubscription is a subscription of a session. It is encoded like MQTTWill.
type MQTTSubscription struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Filter                     string // including any $share/GROUP/
	QoS                        uint8
	ID                         uint32 // the Identifier, plus any RetainedPending
	NoLocal, RetainAsPublished bool
}

// RetainedPending is a bit of MQTTSubscription.ID, above those of an identifier. It marks a subscription
// that has yet to get its retained messages, and needs feature.PendingRetained.
const RetainedPending = 1 << 28

// Identifier returns the number that the client gave the subscription, or 0.
func (x *MQTTSubscription) Identifier() uint32 { return x.ID &^ RetainedPending }

// ConnectMQTT gives a recorded session the MQTT session of a client ID. It ends the previous owner
// like ClientGone, and publishes its will if that is due. Repeating it changes nothing.
type ConnectMQTT struct {
	Owner  Session
	Vhost  uint64
	Client string
	Clean  bool
	Expiry uint32 // seconds
	Will   MQTTWill

	User    string
	AnyUser bool // otherwise another user's session is AccessRefused
}

func (ConnectMQTT) opcode() Opcode { return OpConnectMQTT }

func (c ConnectMQTT) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(appendSession(wire.AppendArray(b, 13), c.Owner), c.Vhost), c.Client)
	b = wire.AppendString(wire.AppendUint(wire.AppendBool(b, c.Clean), uint64(c.Expiry)), c.Will.Topic)
	b = wire.AppendBin(wire.AppendBin(b, c.Will.Properties), c.Will.Body)
	b = wire.AppendUint(wire.AppendBool(b, c.Will.Retain), uint64(c.Will.Delay))
	return wire.AppendBool(wire.AppendString(b, c.User), c.AnyUser)
}

func decodeConnectMQTT(d *Decoder) Command {
	d.ExpectArray(13)
	return &ConnectMQTT{d.session(), d.Uint(), d.Str(), d.Bool(), d.Uint32(),
		MQTTWill{Topic: d.Str(), Properties: d.Bin(), Body: d.Bin(), Retain: d.Bool(), Delay: d.Uint32()}, d.Str(), d.Bool()}
}

// DisconnectMQTT prepares a session for the end of its connection, which ClientGone records.
type DisconnectMQTT struct {
	Owner    Session
	Expiry   uint32 // seconds
	KeepWill bool
}

func (DisconnectMQTT) opcode() Opcode { return OpDisconnectMQTT }

func (c DisconnectMQTT) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(appendSession(wire.AppendArray(b, 4), c.Owner), uint64(c.Expiry)), c.KeepWill)
}

func decodeDisconnectMQTT(d *Decoder) Command {
	d.ExpectArray(4)
	return &DisconnectMQTT{d.session(), d.Uint32(), d.Bool()}
}

// SubscribeMQTT adds or replaces a subscription, with its queue and binding. With SendRetained, it
// also enqueues the matching retained messages, so that none is missed or overtaken.
type SubscribeMQTT struct {
	Owner        Session
	Subscription MQTTSubscription
	SendRetained bool
}

func (SubscribeMQTT) opcode() Opcode { return OpSubscribeMQTT }

func (c SubscribeMQTT) appendTo(b []byte) []byte {
	return wire.AppendBool(appendSubscription(appendSession(wire.AppendArray(b, 8), c.Owner), &c.Subscription), c.SendRetained)
}

func decodeSubscribeMQTT(d *Decoder) Command {
	d.ExpectArray(8)
	return &SubscribeMQTT{d.session(), d.subscription(), d.Bool()}
}

func appendSubscription(b []byte, x *MQTTSubscription) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, x.Filter), uint64(x.QoS)), uint64(x.ID))
	return wire.AppendBool(wire.AppendBool(b, x.NoLocal), x.RetainAsPublished)
}

func (d *Decoder) subscription() MQTTSubscription {
	return MQTTSubscription{Filter: d.Str(), QoS: uint8(d.uintUpTo(2)), ID: d.Uint32(), NoLocal: d.Bool(), RetainAsPublished: d.Bool()}
}

// UnsubscribeMQTT removes a subscription, if it exists. The last member of a shared one deletes its queue.
type UnsubscribeMQTT struct {
	Owner  Session
	Filter string
}

func (UnsubscribeMQTT) opcode() Opcode { return OpUnsubscribeMQTT }

func (c UnsubscribeMQTT) appendTo(b []byte) []byte {
	return wire.AppendString(appendSession(wire.AppendArray(b, 3), c.Owner), c.Filter)
}

func decodeUnsubscribeMQTT(d *Decoder) Command {
	d.ExpectArray(3)
	return &UnsubscribeMQTT{d.session(), d.Str()}
}

// MQTTFilter is one entry of ChangeSubscriptions. An empty filter stands for one that the leader has
// refused, so that the results keep their positions.
type MQTTFilter struct {
	Subscription MQTTSubscription
	SendRetained bool
}

// ChangeSubscriptions is SubscribeMQTT, or UnsubscribeMQTT, for several filters. Result.Parts has the
// results of the first ones: of all, unless they are too much work for one command. Result.Messages is
// the number of earlier former subscriptions that the session keeps.
type ChangeSubscriptions struct {
	Owner       Session
	Unsubscribe bool
	QoS0Bytes   uint64 // unless 0, the new bound of the session's queues for QoS 0
	Filters     []MQTTFilter
}

func (ChangeSubscriptions) opcode() Opcode { return OpChangeSubscriptions }

func (c ChangeSubscriptions) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBool(appendSession(wire.AppendArray(b, 5), c.Owner), c.Unsubscribe), c.QoS0Bytes)
	b = wire.AppendArray(b, len(c.Filters))
	for _, f := range c.Filters {
		b = wire.AppendBool(appendSubscription(wire.AppendArray(b, 6), &f.Subscription), f.SendRetained)
	}
	return b
}

func decodeChangeSubscriptions(d *Decoder) Command {
	d.ExpectArray(5)
	c := &ChangeSubscriptions{Owner: d.session(), Unsubscribe: d.Bool(), QoS0Bytes: d.Uint()}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		d.ExpectArray(6)
		c.Filters = append(c.Filters, MQTTFilter{d.subscription(), d.Bool()})
	}
	return c
}

// PublishMQTT is a Publish that also updates its topic's retained message, or records a QoS 2 packet
// ID. With an ID, it reaches all its queues or none, and nothing if the ID is already recorded.
type PublishMQTT struct {
	Owner    Session
	PacketID uint16 // 0 below QoS 2
	Retain   bool
	Message  Publish
}

func (PublishMQTT) opcode() Opcode { return OpPublishMQTT }

func (c PublishMQTT) appendTo(b []byte) []byte {
	b = wire.AppendUint(appendSession(wire.AppendArray(b, 4), c.Owner), uint64(c.PacketID))
	return c.Message.encode(wire.AppendBool(b, c.Retain))
}

func decodePublishMQTT(d *Decoder) Command {
	d.ExpectArray(4)
	c := &PublishMQTT{Owner: d.session(), PacketID: uint16(d.uintUpTo(math.MaxUint16)), Retain: d.Bool()}
	d.Publish(&c.Message)
	return c
}

// AdvanceMQTT records steps of QoS 2 exchanges. A delivery is recorded before it is sent, so that its
// packet ID is released at the client even if the message expires. Repeating it changes nothing.
type AdvanceMQTT struct {
	Owner     Session
	Released  []uint64 // packet IDs whose PUBREL has arrived
	Sending   []uint64 // sequences in the session's queue that are about to be sent
	Received  []uint64 // sequences whose PUBREC has arrived, which acknowledges them
	Completed []uint64 // sequences whose PUBCOMP has arrived
}

func (AdvanceMQTT) opcode() Opcode { return OpAdvanceMQTT }

func (c AdvanceMQTT) appendTo(b []byte) []byte {
	b = appendSession(wire.AppendArray(b, 6), c.Owner)
	for _, list := range [][]uint64{c.Released, c.Sending, c.Received, c.Completed} {
		b = wire.AppendArray(b, len(list))
		for _, n := range list {
			b = wire.AppendUint(b, n)
		}
	}
	return b
}

func decodeAdvanceMQTT(d *Decoder) Command {
	list := func() (list []uint64) {
		for n := d.Array(); n > 0 && !d.Failed(); n-- {
			list = append(list, d.Uint())
		}
		return list
	}
	d.ExpectArray(6)
	return &AdvanceMQTT{d.session(), list(), list(), list(), list()}
}

// DeleteMQTTSession ends a session and its connection, publishes its will and deletes its queue, or
// fails with NotFound. With IfDue, it takes only the steps that are due. Result.Message says why a
// will was refused.
type DeleteMQTTSession struct {
	Vhost  uint64
	Client string
	IfDue  bool
}

func (DeleteMQTTSession) opcode() Opcode { return OpDeleteMQTTSession }

func (c DeleteMQTTSession) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 3), c.Vhost), c.Client), c.IfDue)
}

func decodeDeleteMQTTSession(d *Decoder) Command {
	d.ExpectArray(3)
	return &DeleteMQTTSession{d.Uint(), d.Str(), d.Bool()}
}

// DeleteRetained deletes a retained message, or fails with NotFound. With IfDue, it deletes only one
// that has expired.
type DeleteRetained struct {
	Vhost uint64
	Topic string
	IfDue bool
}

func (DeleteRetained) opcode() Opcode { return OpDeleteRetained }

func (c DeleteRetained) appendTo(b []byte) []byte {
	return DeleteMQTTSession{c.Vhost, c.Topic, c.IfDue}.appendTo(b)
}

func decodeDeleteRetained(d *Decoder) Command {
	d.ExpectArray(3)
	return &DeleteRetained{d.Uint(), d.Str(), d.Bool()}
}

func (d *Decoder) uintUpTo(limit uint64) uint64 {
	n := d.Uint()
	if n > limit {
		d.Fail()
	}
	return n
}
