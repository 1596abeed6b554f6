package mqtt

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/broker/internal/mqttconvert"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	// ownIDs is the number of packet IDs for the session's own queue. They follow from its sequences, so
	// a message keeps its ID on any node. Shared subscriptions use the rest.
	ownIDs           = 1<<15 - 1
	deliveryOverhead = 512 // memory of a waiting delivery besides its bytes
	maxOffers        = 16  // of a shared message to members that cannot receive it
)

func packetID(sequence uint64) uint16 { return uint16(sequence%ownIDs + 1) }

// delivery is a message that the client has not been sent yet.
type delivery struct {
	fsm.Message
	tag      uint64
	consumer string
	expires  time.Time // zero for never, and for a TTL of 0
	expiring bool
	packet   mqtt.Packet    // set by assign; it has no type if the message is not sent
	outcome  fsm.SettleKind // of a delivery that needs no answer from the client
	release  func()
}

// exchange is a packet ID in use.
type exchange struct {
	tag, sequence uint64
	awaits        mqtt.Type // 0 until the message is sent, and while a step is applied
	recording     bool      // the session does not record the QoS 2 delivery yet
}

// outbound sends a session's messages in order, within the client's Receive Maximum. Those that wait
// count as part of the write buffer, which pauses deliveries.
type outbound struct {
	*writer
	steps  *steps
	warn   func(event string, e *mqtt.Error)
	client string
	window int

	subscriptions subscriptions
	paused        bool
	waiting       []*delivery
	assigned      int // the first of waiting that have their packets
	exchanges     map[uint16]exchange
	completing    int // exchanges that have ended for the client
	lastShared    uint16

	sent       []uint64 // ascending sequences that an earlier connection has sent at QoS 2
	lastBefore uint64   // the last sequence that an earlier connection can have received
}

// resume continues the exchanges of earlier connections, and starts the deliveries.
func (o *outbound) resume(state *fsm.MQTTSessionInfo) {
	o.exchanges, o.sent, o.lastBefore, o.paused = map[uint16]exchange{}, state.Sent, state.Last, false
	for _, sequence := range state.Received {
		o.sendPubrel(sequence)
	}
	o.flush()
}

func (o *outbound) sendPubrel(sequence uint64) {
	o.exchanges[packetID(sequence)] = exchange{sequence: sequence, awaits: mqtt.Pubcomp}
	o.send(&mqtt.Packet{Type: mqtt.Pubrel, ID: packetID(sequence)})
}

// offer sends or keeps a message, and reports whether that completes its delivery.
func (o *outbound) offer(from *broker.Delivery, lifetime int64) (done bool) {
	d := delivery{Message: *from.Message, tag: from.Tag, consumer: from.ConsumerTag, expiring: lifetime != 0}
	if lifetime > 0 {
		d.expires = time.Now().Add(time.Duration(lifetime) * time.Millisecond)
	}
	if len(o.waiting) == 0 && !o.paused && o.assign(&d) {
		if d.packet.QoS < 2 && d.outcome == fsm.Acknowledge {
			return o.write(&d)
		}
		o.assigned++
	}
	kept := d
	kept.Properties, kept.Body = bytes.Clone(d.Properties), connio.RetainBody(d.Body)
	kept.packet.Payload = mqttconvert.Payload(kept.Properties, kept.Body)
	kept.release = connio.Withhold(o.buffer, deliveryOverhead+2*len(d.Properties)+len(d.Body))
	o.waiting = append(o.waiting, &kept)
	o.flush()
	return false
}

// flush sends the waiting messages as far as possible.
func (o *outbound) flush() {
	for !o.paused && o.assigned < len(o.waiting) && o.assign(o.waiting[o.assigned]) {
		o.assigned++
	}
	for ; o.assigned > 0 && !o.exchanges[o.waiting[0].packet.ID].recording; o.assigned-- {
		d := o.waiting[0]
		o.waiting[0], o.waiting = nil, o.waiting[1:]
		d.release()
		if o.write(d) {
			o.steps.settle(d.outcome, d.tag)
		}
	}
}

// write sends the packet of a delivery, if it has one, and reports whether that needs no answer.
func (o *outbound) write(d *delivery) (done bool) {
	p := &d.packet
	if p.Type != 0 {
		o.send(p)
	}
	if p.QoS > 0 {
		o.exchanges[p.ID] = exchange{tag: d.tag, sequence: d.Sequence, awaits: [...]mqtt.Type{1: mqtt.Puback, 2: mqtt.Pubrec}[p.QoS]}
	}
	return p.QoS == 0
}

func (o *outbound) inUse(id uint16) bool {
	_, used := o.exchanges[id]
	return used
}

// assign decides what is sent for a delivery, and reserves its packet ID. It returns false if the
// delivery must wait.
func (o *outbound) assign(d *delivery) bool {
	own := d.consumer == sessionTag
	if !own && !o.subscriptions.has(d.consumer) {
		d.outcome = fsm.Return
		return true
	}
	for ; own && len(o.sent) > 0 && o.sent[0] < d.Sequence; o.sent = o.sent[1:] { // expired or dropped since the resume
		if o.inUse(packetID(o.sent[0])) {
			return false
		}
		o.sendPubrel(o.sent[0])
	}
	repeated := own && len(o.sent) > 0 && o.sent[0] == d.Sequence
	p, ok := o.packetOf(d, repeated)
	if !ok || p.QoS == 0 {
		d.packet = p
		return true
	}
	if len(o.exchanges)-o.completing >= o.window || own && o.inUse(packetID(d.Sequence)) {
		return false
	}
	if own {
		p.ID, p.Dup = packetID(d.Sequence), repeated || p.QoS == 1 && o.mayHaveSent(d)
	}
	for ; p.ID == 0 || o.inUse(p.ID); o.lastShared++ {
		p.ID = o.lastShared | (ownIDs + 1)
	}
	d.packet, o.exchanges[p.ID] = p, exchange{recording: p.QoS == 2 && !repeated}
	if repeated {
		o.sent = o.sent[1:]
	} else if p.QoS == 2 {
		o.steps.Sending = append(o.steps.Sending, d.Sequence)
	}
	return true
}

func (o *outbound) mayHaveSent(d *delivery) bool {
	return d.consumer == sessionTag && d.Redelivered && d.Sequence <= o.lastBefore
}

// packetOf matches a message again, because bindings match too much, and returns its PUBLISH without
// an ID. A repeated QoS 2 message no longer needs a subscription.
func (o *outbound) packetOf(d *delivery, repeated bool) (_ mqtt.Packet, ok bool) {
	name, refusal := o.subscriptions.topicOf(d.consumer, &d.Message)
	if refusal != nil {
		o.reject(d, refusal)
		return mqtt.Packet{}, false
	}
	p := mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: name}}
	origin := mqttconvert.OriginOf(d.Properties)
	qos, id, retained := topic.ParseRetainedExchange(d.Exchange)
	ids := append(make([]uint32, 0, 4), id)
	o.subscriptions.match(d.consumer, p.Topic, func(x fsm.MQTTSubscription) {
		if retained {
			ok = true
		} else if !x.NoLocal || string(origin.Publisher) != o.client {
			ok, qos, ids = true, max(qos, x.QoS), append(ids, x.ID)
			p.Retain = p.Retain || x.RetainAsPublished && origin.Retain
		}
	})
	p.QoS, p.Retain, p.Payload = min(qos, origin.QoS), p.Retain || retained, mqttconvert.Payload(d.Properties, d.Body)
	switch {
	case repeated:
		p.QoS = 2
	case d.consumer != sessionTag && retained: // an operator has moved it here
		p.QoS = min(p.QoS, 1)
	case !ok, p.QoS == 0 && o.mayHaveSent(d), !d.expires.IsZero() && time.Now().After(d.expires):
		return mqtt.Packet{}, false
	}
	if o.version == mqtt.V5 {
		p.Properties = d.properties(ids)
	}
	switch {
	case o.fits(&p):
		return p, true
	case d.consumer != sessionTag && d.DeliveryCount+1 < maxOffers:
		d.outcome = fsm.Return
	default:
		o.reject(d, mqtt.Errorf(mqtt.PacketTooLarge,
			"a message on %q exceeds the client's maximum packet size of %d bytes", p.Topic, o.maxPacket))
	}
	return mqtt.Packet{}, false
}

// reject has a message dead-lettered, unless its x-death header names an MQTT queue: it would circle.
func (o *outbound) reject(d *delivery, cause *mqtt.Error) {
	o.warn("rejected a message for an MQTT client", cause)
	if !diedInMQTTQueue(d.Properties) {
		d.outcome = fsm.Reject
	}
}

func diedInMQTTQueue(properties []byte) bool {
	header, _ := amqp091.PropertyBytes(properties).Headers().Lookup("x-death")
	deaths, _ := header.Array()
	for value := range deaths.All() {
		death, _ := value.Table()
		queue, _ := death.Lookup("queue")
		if name, _ := queue.Text(); bytes.HasPrefix(name, []byte(topic.QueuePrefix)) {
			return true
		}
	}
	return false
}

// properties returns those of the message, its remaining lifetime and the subscription identifiers.
func (d *delivery) properties(ids []uint32) mqtt.Properties {
	properties := mqttconvert.Load(nil, d.Properties, d.Body)
	if d.expiring {
		properties = properties.WithUint(mqtt.MessageExpiry, uint32(max(math.Ceil(time.Until(d.expires).Seconds()), 0)))
	}
	slices.Sort(ids)
	for _, id := range ids {
		if id != 0 {
			properties = properties.WithUint(mqtt.SubscriptionID, id)
		}
	}
	return properties
}

// acknowledge handles PUBACK, PUBREC and PUBCOMP. It returns a delivery tag to acknowledge, or 0.
func (o *outbound) acknowledge(p *mqtt.Packet) (tag uint64) {
	e, used := o.exchanges[p.ID]
	switch {
	case p.Type == mqtt.Pubrec && p.Reason < mqtt.UnspecifiedError && e.awaits == mqtt.Pubcomp:
		o.sendPubrel(e.sequence)
	case p.Type == mqtt.Pubrec && p.Reason < mqtt.UnspecifiedError && !used:
		// A PUBREL for a message that is about to be repeated would duplicate it.
		if !slices.ContainsFunc(o.sent, func(sequence uint64) bool { return packetID(sequence) == p.ID }) {
			o.send(&mqtt.Packet{Type: mqtt.Pubrel, ID: p.ID, Reason: mqtt.PacketIDNotFound})
		}
	case p.Type != e.awaits: // a client may answer an earlier connection's packet
	case p.Type == mqtt.Puback:
		delete(o.exchanges, p.ID)
		tag = e.tag
	default:
		o.exchanges[p.ID] = exchange{tag: e.tag}
		if p.Type == mqtt.Pubrec {
			o.steps.Received = append(o.steps.Received, e.sequence)
		}
		if p.Type == mqtt.Pubcomp || p.Reason >= mqtt.UnspecifiedError {
			o.steps.Completed, o.completing = append(o.steps.Completed, e.sequence), o.completing+1
		}
	}
	o.flush()
	return tag
}

// advance continues the exchanges whose steps are applied.
func (o *outbound) advance(applied *fsm.AdvanceMQTT) {
	for _, sequence := range applied.Sending {
		o.exchanges[packetID(sequence)] = exchange{}
	}
	for _, sequence := range applied.Received { // the message is gone, but still uses the prefetch count
		o.steps.settle(fsm.Acknowledge, o.exchanges[packetID(sequence)].tag)
	}
	for _, sequence := range applied.Completed {
		delete(o.exchanges, packetID(sequence))
		o.completing--
	}
	for _, sequence := range applied.Received {
		if o.inUse(packetID(sequence)) {
			o.sendPubrel(sequence)
		}
	}
	o.flush()
}

// discard frees the waiting messages of a closed session, which has requeued them.
func (o *outbound) discard() {
	for _, d := range o.waiting {
		d.release()
	}
	o.waiting, o.assigned = nil, 0
}
