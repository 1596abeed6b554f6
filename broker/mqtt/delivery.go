package mqtt

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	sessionTag  = "mqtt" // the consumer of the session's own queue; that of a shared one is its filter
	maxOffers   = 16     // of a shared message to members that cannot receive it
	maxAttempts = 2      // to deliver text for which a client may close its connection
)

// delivery is a message that the client has not been sent yet.
type delivery struct {
	fsm.Message
	tag      uint64
	consumer string    // the tag for the main queue
	queue    uint8     // qos0Queue or mainQueue
	former   bool      // it is for a subscription that has ended
	budget   int       // steps that are left for matching it, which delays the node's other clients
	arrived  time.Time // zero without OtherLast
	expires  time.Time // zero for never, and for a TTL of 0
	expiring bool
	packet   mqtt.Packet    // set by assign; it has no type if the message is not sent
	outcome  fsm.SettleKind // of a delivery that needs no answer from the client
	withheld string         // why the message is not sent
	release  func()
}

func (d *delivery) isOwn() bool { return d.consumer == sessionTag }

func (o *outbound) mayHaveSent(d *delivery) bool {
	return d.isOwn() && d.Redelivered && d.Sequence <= o.arrivals[d.queue].lastBefore
}

// wouldRepeat reports whether sending a message at QoS 0 might duplicate it. One that has waited in the
// main queue through an upgrade needs better evidence, because old leaders mark the whole backlog.
func (o *outbound) wouldRepeat(d *delivery) bool {
	return o.mayHaveSent(d) && (d.DeliveryCount > 0 || d.queue == qos0Queue || !o.hadQoS0Queue)
}

// packetOf matches a message again, because bindings match too much, and returns its PUBLISH without
// an ID. A repeated QoS 2 message no longer needs a subscription.
func (o *outbound) packetOf(d *delivery, repeated bool) (_ mqtt.Packet, ok bool) {
	d.budget = fsm.MaxMQTTMatchSteps
	name, refusal := o.subscriptions.topicOf(d)
	if refusal != nil {
		o.reject(d, refusal)
		return mqtt.Packet{}, false
	}
	p := mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: name}}
	origin := mqttconvert.OriginOf(d.Properties)
	qos, id, retained := topic.ParseRetainedExchange(d.Exchange)
	ids := append(make([]uint32, 0, 4), id)
	d.former = o.subscriptions.match(d, p.Topic, func(x *fsm.MQTTSubscription) {
		if retained {
			ok = true
		} else if !x.NoLocal || string(origin.Publisher) != o.client {
			ok, qos, ids = true, max(qos, x.QoS), append(ids, x.Identifier())
			p.Retain = p.Retain || x.RetainAsPublished && origin.Retain
		}
	})
	p.QoS, p.Retain, p.Payload = min(qos, origin.QoS), p.Retain || retained, mqttconvert.Payload(d.Properties, d.Body)
	if d.queue == qos0Queue {
		p.QoS = 0
	}
	switch {
	case repeated:
		p.QoS = 2
	case d.budget < 0:
		o.reject(d, mqtt.Errorf(mqtt.QuotaExceeded, "a message on %q has too many routing keys or overlapping filters", name))
		return mqtt.Packet{}, false
	case !d.isOwn() && retained: // an operator has moved it here
		p.QoS = min(p.QoS, 1)
	case !ok:
		d.withheld = "no subscription matches, or No Local excludes the message"
	case p.QoS == 0 && o.wouldRepeat(d):
		d.withheld = "an earlier connection may have received the message at QoS 0"
	case !d.expires.IsZero() && time.Now().After(d.expires):
		d.withheld = "the message has expired"
	}
	if d.withheld != "" {
		return mqtt.Packet{}, false
	}
	if o.version == mqtt.V5 {
		p.Properties = d.properties(ids)
	}
	switch {
	case isStatusTopic(name):
		o.reject(d, errReadOnly)
	case (o.strictText || d.DeliveryCount >= maxAttempts) && !mqttconvert.IsPortable(&p.Message):
		o.reject(d, mqtt.Errorf(mqtt.ImplementationError, "a message on %q has text for which clients may disconnect; "+
			"--mqtt-text strict refuses such publishes", name))
	case o.fits(&p):
		return p, true
	case !d.isOwn() && d.DeliveryCount+d.Uncounted+1 < maxOffers:
		d.outcome, d.withheld = fsm.Unseen, "the message exceeds its maximum packet size"
	default:
		o.reject(d, mqtt.Errorf(mqtt.PacketTooLarge,
			"a message on %q exceeds the client's maximum packet size of %d bytes", p.Topic, o.maxPacket))
	}
	return mqtt.Packet{}, false
}

// reject has a message dead-lettered, unless its x-death header names an MQTT queue: it would circle.
func (o *outbound) reject(d *delivery, cause *mqtt.Error) {
	o.warn("rejected a message for an MQTT client", cause)
	d.withheld = cause.Text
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
	for _, id := range slices.Compact(ids) {
		if id != 0 {
			properties = properties.WithUint(mqtt.SubscriptionID, id)
		}
	}
	return properties
}
