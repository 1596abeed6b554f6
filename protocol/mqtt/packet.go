// Package mqtt encodes and decodes the packets of MQTT 3.1, 3.1.1 and 5, in both directions. It is
// exported for Warren's own use. Applications use client and broker/server.
//
// A [Reader] refuses what the standards forbid within one packet. Its caller checks the syntax of
// filters, the values of topic aliases, and whether the peer may send the packet.
package mqtt

import "encoding/binary"

var be = binary.BigEndian

// Version is the protocol level of a connection.
type Version uint8

// The versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

func (v Version) protocolName() string {
	if v == V31 {
		return "MQIsdp"
	}
	return "MQTT"
}

// Type is the type of a packet.
type Type uint8

// The packet types.
const (
	Connect Type = iota + 1
	Connack
	Publish
	Puback
	Pubrec
	Pubrel
	Pubcomp
	Subscribe
	Suback
	Unsubscribe
	Unsuback
	Pingreq
	Pingresp
	Disconnect
	Auth
)

var typeNames = [16]string{"packet type 0", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"}

func (t Type) String() string { return typeNames[t&15] }

// flags returns the fixed flags of any type but Publish.
func (t Type) flags() byte { return flag(t == Pubrel || t == Subscribe || t == Unsubscribe, 0x02) }

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

// The flags of PUBLISH, of CONNECT, and of a filter.
const (
	flagRetain = 0x01
	flagDup    = 0x08

	flagBridge     = 0x80 // in the protocol level
	flagReserved   = 0x01
	flagCleanStart = 0x02
	flagWill       = 0x04
	flagsWillQoS   = 0x18
	flagWillRetain = 0x20
	flagPassword   = 0x40
	flagUser       = 0x80

	flagNoLocal           = 0x04
	flagRetainAsPublished = 0x08
)

// MaxText is the size limit of a string or of binary data, in bytes.
const MaxText = 65_535

// Message is the content of a PUBLISH or a will.
type Message struct {
	Topic      string // empty only with a TopicAlias
	QoS        uint8
	Retain     bool
	Properties Properties
	Payload    []byte
}

// Filter is an entry of SUBSCRIBE or, with only its text, of UNSUBSCRIBE.
type Filter struct {
	Text                       string
	QoS                        uint8
	NoLocal, RetainAsPublished bool
	RetainHandling             uint8 // send retained messages: 0 always, 1 if the subscription is new, 2 never
}

// Login is the content of a CONNECT.
type Login struct {
	ClientID, User, Password         string
	HasUser, HasPassword, CleanStart bool
	Bridge                           bool   // the top bit of the protocol level, which Mosquitto's bridges set
	KeepAlive                        uint16 // seconds
	Will                             *Message
}

// Packet is a packet of any type. Fields that its type lacks are zero.
type Packet struct {
	Type    Type
	ID      uint16
	Message // of PUBLISH; its Properties serve every type

	Dup, SessionPresent bool
	Reason              Reason
	Reasons             []Reason // of SUBACK, where 0 to 2 grant that QoS, and of UNSUBACK
	Filters             []Filter
	Login               *Login
	Pending             int // bytes of the payload that follow, and are not in Payload
}
