// Package mqttconvert translates messages between MQTT and the stored form, which is that of 0-9-1.
//
// The header reserved.MQTT keeps what the translation would lose. Its format is frozen:
//
//	1 byte    the QoS, plus 4 for RETAIN
//	2 bytes   the packet ID, big-endian; only for QoS 2
//	1 byte    the length of the publisher's client ID, which follows
//	the rest  the properties that subscribers receive unchanged, as MQTT 5 encodes them
//
// A publisher of another protocol can forge the header, so it is validated when it is read.
package mqttconvert

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
)

var be = binary.BigEndian

const retainFlag = 4

// Origin describes how a message was published.
type Origin struct {
	QoS       uint8
	Retain    bool
	PacketID  uint16 // only for QoS 2
	Publisher []byte // a client ID; it aliases the stored properties
}

// OriginOf returns the origin of a stored message, without allocating. For one of another protocol,
// the QoS follows the delivery mode.
func OriginOf(stored []byte) Origin {
	if o, _, ok := parseReserved(stored); ok {
		return o
	}
	if mode, _ := amqp091.PropertyBytes(stored).Byte(amqp091.PropertyDeliveryMode); mode == amqp091.Persistent {
		return Origin{QoS: 1}
	}
	return Origin{}
}

// parseReserved does not validate the properties that it returns.
func parseReserved(stored amqp091.PropertyBytes) (o Origin, p mqtt.Properties, ok bool) {
	v, _ := stored.Headers().Lookup(reserved.MQTT)
	b := v.Raw
	if v.Tag != 'x' || len(b) < 2 {
		return o, nil, false
	}
	o.QoS, o.Retain, b = b[0]&^retainFlag, b[0]&retainFlag != 0, b[1:]
	if o.QoS > 2 || o.QoS == 2 && len(b) < 3 {
		return o, nil, false
	}
	if o.QoS == 2 {
		o.PacketID, b = be.Uint16(b), b[2:]
	}
	end := 1 + int(b[0])
	if end > len(b) {
		return o, nil, false
	}
	o.Publisher = b[1:end:end]
	return o, b[end:], true
}

func appendReserved(b []byte, m *mqtt.Message, publisher string, packetID uint16) []byte {
	b = appendHeader(b, reserved.MQTT, 'x', "")
	start := len(b)
	if b = append(b, m.QoS); m.Retain {
		b[start] |= retainFlag
	}
	if m.QoS == 2 {
		b = be.AppendUint16(b, packetID)
	}
	return endLong(appendForwarded(appendShort(b, publisher), m.Properties), start)
}

// appendForwarded appends those properties that subscribers receive unchanged.
func appendForwarded(b []byte, p mqtt.Properties) []byte {
	for id, v := range p.All() {
		switch id {
		case mqtt.PayloadFormat, mqtt.ContentType, mqtt.ResponseTopic, mqtt.CorrelationData, mqtt.UserProperty:
			b = append(b, v.Encoded...)
		}
	}
	return b
}
