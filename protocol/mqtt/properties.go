package mqtt

import (
	"encoding/binary"
	"iter"
)

// Property identifies a property of version 5.
type Property uint8

// The properties. Intervals are in seconds.
const (
	PayloadFormat            Property = 0x01
	MessageExpiry            Property = 0x02
	ContentType              Property = 0x03
	ResponseTopic            Property = 0x08
	CorrelationData          Property = 0x09
	SubscriptionID           Property = 0x0b
	SessionExpiry            Property = 0x11
	AssignedClientID         Property = 0x12
	ServerKeepAlive          Property = 0x13
	AuthMethod               Property = 0x15
	AuthData                 Property = 0x16
	RequestProblemInfo       Property = 0x17
	WillDelay                Property = 0x18
	RequestResponseInfo      Property = 0x19
	ResponseInfo             Property = 0x1a
	ServerReference          Property = 0x1c
	ReasonString             Property = 0x1f
	ReceiveMaximum           Property = 0x21
	TopicAliasMaximum        Property = 0x22
	TopicAlias               Property = 0x23
	MaximumQoS               Property = 0x24
	RetainAvailable          Property = 0x25
	UserProperty             Property = 0x26
	MaximumPacketSize        Property = 0x27
	WildcardsAvailable       Property = 0x28
	SubscriptionIDsAvailable Property = 0x29
	SharingAvailable         Property = 0x2a
)

// The encodings of values. That of a fixed-width integer equals its bytes.
const (
	asBool   = 1
	asUint16 = 2
	asUint32 = 4
	asVarint = 5
	asBinary = 6
	asText   = 7
	asTopic  = 8
	asPair   = 9
)

// will takes the place of a packet type for the properties of a will.
const will Type = 0

// Sets of packet types.
const (
	inMessage   = 1<<Publish | 1<<will
	inHandshake = 1<<Connect | 1<<Connack
	inResponse  = 1<<Connack | 1<<Puback | 1<<Pubrec | 1<<Pubrel | 1<<Pubcomp | 1<<Suback | 1<<Unsuback | 1<<Disconnect | 1<<Auth
)

var propertyRules = [256]struct {
	encoding uint8
	packets  uint16
}{
	PayloadFormat:            {asBool, inMessage},
	MessageExpiry:            {asUint32, inMessage},
	ContentType:              {asText, inMessage},
	ResponseTopic:            {asTopic, inMessage},
	CorrelationData:          {asBinary, inMessage},
	SubscriptionID:           {asVarint, 1<<Publish | 1<<Subscribe},
	SessionExpiry:            {asUint32, inHandshake | 1<<Disconnect},
	AssignedClientID:         {asText, 1 << Connack},
	ServerKeepAlive:          {asUint16, 1 << Connack},
	AuthMethod:               {asText, inHandshake | 1<<Auth},
	AuthData:                 {asBinary, inHandshake | 1<<Auth},
	RequestProblemInfo:       {asBool, 1 << Connect},
	WillDelay:                {asUint32, 1 << will},
	RequestResponseInfo:      {asBool, 1 << Connect},
	ResponseInfo:             {asText, 1 << Connack},
	ServerReference:          {asText, 1<<Connack | 1<<Disconnect},
	ReasonString:             {asText, inResponse},
	ReceiveMaximum:           {asUint16, inHandshake},
	TopicAliasMaximum:        {asUint16, inHandshake},
	TopicAlias:               {asUint16, 1 << Publish},
	MaximumQoS:               {asBool, 1 << Connack},
	RetainAvailable:          {asBool, 1 << Connack},
	UserProperty:             {asPair, 0xffff},
	MaximumPacketSize:        {asUint32, inHandshake},
	WildcardsAvailable:       {asBool, 1 << Connack},
	SubscriptionIDsAvailable: {asBool, 1 << Connack},
	SharingAvailable:         {asBool, 1 << Connack},
}

// Properties holds encoded properties, without their length. Accessors stop at a malformed one, and
// their results alias it. The With methods behave like append.
type Properties []byte

// Value is the value of one property.
type Value struct {
	Uint    uint32
	Name    []byte     // of a user property
	Bytes   []byte     // a string, binary data, or the value of a user property
	Encoded Properties // the whole property
}

func (f *fields) property() (id Property, v Value) {
	start := f.b
	id = Property(f.byte())
	switch encoding := propertyRules[id].encoding; encoding {
	case asBool, asUint16, asUint32:
		v.Uint = f.uint(int(encoding))
	case asVarint:
		v.Uint = uint32(f.varint(V5))
	case asBinary:
		v.Bytes = f.binary()
	case asText:
		v.Bytes = f.text()
	case asTopic:
		v.Bytes = f.topic(false)
	case asPair:
		v.Name, v.Bytes = f.text(), f.text()
	default:
		f.fail(Errorf(MalformedPacket, "property 0x%02x is unknown", id))
	}
	n := len(start) - len(f.b)
	v.Encoded = start[:n:n]
	return id, v
}

// Check returns an *Error unless a packet of type t may have these properties.
func (p Properties) Check(t Type) error {
	var seen uint64
	f := fields{b: p}
	for len(f.b) > 0 {
		id, v := f.property()
		switch rule := propertyRules[id]; {
		case rule.packets&(1<<t) == 0:
			f.fail(Errorf(MalformedPacket, "property 0x%02x is misplaced", id))
		case seen&(1<<id) != 0 && id != UserProperty && (id != SubscriptionID || t != Publish):
			f.fail(Errorf(ProtocolError, "property 0x%02x is repeated", id))
		case v.Uint > 1 && rule.encoding == asBool,
			v.Uint == 0 && (id == SubscriptionID || id == ReceiveMaximum || id == MaximumPacketSize):
			f.fail(Errorf(ProtocolError, "property 0x%02x must not be %d", id, v.Uint))
		}
		seen |= 1 << id
	}
	f.require(seen&(1<<AuthData) == 0 || seen&(1<<AuthMethod) != 0, ProtocolError, "authentication data needs a method")
	return f.err
}

// All yields the properties in order.
func (p Properties) All() iter.Seq2[Property, Value] {
	return func(yield func(Property, Value) bool) {
		for f := (fields{b: p}); len(f.b) > 0; {
			if id, v := f.property(); f.err != nil || !yield(id, v) {
				return
			}
		}
	}
}

func (p Properties) first(want Property) (Value, bool) {
	for id, v := range p.All() {
		if id == want {
			return v, true
		}
	}
	return Value{}, false
}

// Uint returns the first value of an integer property.
func (p Properties) Uint(id Property) (n uint32, found bool) {
	v, found := p.first(id)
	return v.Uint, found
}

// Bytes returns the value of a string or binary property.
func (p Properties) Bytes(id Property) (b []byte, found bool) {
	v, found := p.first(id)
	return v.Bytes, found
}

// WithUint appends an integer property, whose encoding must hold n.
func (p Properties) WithUint(id Property, n uint32) Properties {
	p = append(p, byte(id))
	switch propertyRules[id].encoding {
	case asBool:
		return append(p, byte(n))
	case asUint16:
		return be.AppendUint16(p, uint16(n))
	case asUint32:
		return be.AppendUint32(p, n)
	}
	return binary.AppendUvarint(p, uint64(n))
}

// WithText appends a string or binary property of at most MaxText bytes.
func (p Properties) WithText(id Property, s string) Properties {
	return appendText(append(p, byte(id)), s)
}

// WithUser appends a user property. Its name and value have at most MaxText bytes each.
func (p Properties) WithUser(name, value string) Properties {
	return appendText(p.WithText(UserProperty, name), value)
}

func appendText(b []byte, s string) []byte { return append(be.AppendUint16(b, uint16(len(s))), s...) }
