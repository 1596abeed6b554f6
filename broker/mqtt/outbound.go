package mqtt

import (
	"bytes"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	// ownIDs is the number of packet IDs for the session's own queue. They follow from its sequences, so
	// a message keeps its ID on any node. Shared subscriptions use the rest.
	ownIDs           = 1<<15 - 1
	deliveryOverhead = 512 // memory of a waiting delivery besides its bytes
)

func packetID(sequence uint64) uint16 { return uint16(sequence%ownIDs + 1) }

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
	steps      *steps
	warn       func(event string, e *mqtt.Error)
	wake       func() // clears timer, and calls flush
	client     string
	window     int
	strictText bool

	subscriptions subscriptions
	paused        bool
	unpaused      time.Time
	formerDue     time.Time   // see expectDisconnect
	timer         *time.Timer // nil unless a flush is arranged
	arrivals      [2]arrivals // by delivery.queue
	assigned      []*delivery // have their packets
	exchanges     map[uint16]exchange
	completing    int // exchanges that have ended for the client
	lastShared    uint16

	sent         []uint64 // ascending sequences that an earlier connection has sent at QoS 2
	restored     uint64   // see fsm.MQTTSessionInfo
	hadQoS0Queue bool     // when the session resumed
}

// resume continues the exchanges of earlier connections, and starts the deliveries.
func (o *outbound) resume(state *fsm.MQTTSessionInfo) {
	o.exchanges, o.sent, o.restored = map[uint16]exchange{}, state.Sent, state.Restored
	o.arrivals[qos0Queue].lastBefore, o.arrivals[mainQueue].lastBefore = state.QoS0Last, state.Last
	o.hadQoS0Queue = state.QoS0Queue != ""
	for _, sequence := range state.Received {
		o.sendPubrel(sequence)
	}
	o.pause(false)
}

// pause keeps deliveries from being matched and sent, or ends that.
func (o *outbound) pause(paused bool) {
	o.paused, o.unpaused = paused, time.Now()
	o.flush()
}

func (o *outbound) sendPubrel(sequence uint64) {
	o.exchanges[packetID(sequence)] = exchange{sequence: sequence, awaits: mqtt.Pubcomp}
	o.send(&mqtt.Packet{Type: mqtt.Pubrel, ID: packetID(sequence)})
}

// offer sends or keeps a message, and reports whether that completes its delivery.
func (o *outbound) offer(from *broker.Delivery, lifetime int64) (done bool) {
	d := delivery{Message: *from.Message, tag: from.Tag, consumer: frontend.ParentTag(from.ConsumerTag), expiring: lifetime != 0}
	if d.consumer == from.ConsumerTag {
		d.queue = mainQueue
	}
	if lifetime > 0 {
		d.expires = time.Now().Add(time.Duration(lifetime) * time.Millisecond)
	}
	if d.OtherLast != 0 {
		d.arrived = time.Now()
	}
	a := &o.arrivals[d.queue]
	if d.isOwn() {
		a.last = max(a.last, d.Sequence)
	}
	list := &a.list
	if len(o.arrivals[0].list)+len(o.arrivals[1].list)+len(o.assigned) == 0 && !o.paused && !o.awaitsOlder(&d) && o.assign(&d) {
		if d.packet.QoS < 2 && d.outcome == fsm.Acknowledge && d.withheld == "" {
			return o.write(&d)
		}
		list = &o.assigned
	}
	kept := d
	kept.Properties, kept.Body = bytes.Clone(d.Properties), connio.RetainBody(d.Body)
	kept.packet.Payload = mqttconvert.Payload(kept.Properties, kept.Body)
	kept.release = connio.Withhold(o.buffer, deliveryOverhead+2*len(d.Properties)+len(d.Body))
	*list = append(*list, &kept)
	o.flush()
	return false
}

// flush sends the waiting messages as far as possible.
func (o *outbound) flush() {
	for !o.paused && o.assignNext() {
	}
	for len(o.assigned) > 0 && !o.exchanges[o.assigned[0].packet.ID].recording {
		d := o.assigned[0]
		o.assigned[0], o.assigned = nil, o.assigned[1:]
		d.release()
		if o.write(d) {
			o.steps.finish(d)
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
	own := d.isOwn() && d.queue == mainQueue
	if !d.isOwn() && !o.subscriptions.has(d.consumer) {
		d.outcome, d.withheld = fsm.Unseen, "its subscription has ended"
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
	if len(o.exchanges)-o.completing >= o.window || own && o.inUse(packetID(d.Sequence)) ||
		d.former && o.waitUntil(o.formerDue) {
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
		if o.restored != 0 && d.Sequence-o.restored < ownIDs { // the client may hold the ID from after the backup
			o.send(&mqtt.Packet{Type: mqtt.Pubrel, ID: p.ID})
		}
	}
	return true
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
	case p.Type == mqtt.Puback && p.Reason >= mqtt.UnspecifiedError && e.tag != 0:
		delete(o.exchanges, p.ID)
		o.steps.refuse(e.tag, p.Reason)
		o.steps.settle(fsm.Acknowledge, e.tag)
	case p.Type == mqtt.Puback:
		delete(o.exchanges, p.ID)
		tag = e.tag
	default:
		o.exchanges[p.ID] = exchange{tag: e.tag}
		if p.Type == mqtt.Pubrec {
			o.steps.Received = append(o.steps.Received, e.sequence)
			if p.Reason >= mqtt.UnspecifiedError {
				o.steps.refuse(e.tag, p.Reason)
			}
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
	for _, d := range slices.Concat(o.arrivals[0].list, o.arrivals[1].list, o.assigned) {
		d.release()
	}
	o.arrivals, o.assigned = [2]arrivals{}, nil
	if o.timer != nil {
		o.timer.Stop()
	}
}
