package mqtt

import (
	"strings"

	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// decodeFirst resets p to what the first byte of a packet says.
func decodeFirst(p *Packet, v Version, first byte) error {
	*p = Packet{Type: Type(first >> 4)}
	flags := first & 15
	switch t := p.Type; {
	case v == 0 && t != Connect:
		return Errorf(ProtocolError, "expected CONNECT, got %s", t)
	case t == 0 || t == Auth && v < V5:
		return Errorf(MalformedPacket, "packet type %d is reserved", t)
	case t == Publish:
		p.Dup, p.QoS, p.Retain = flags&flagDup != 0, flags>>1&3, flags&flagRetain != 0
		if p.QoS == 3 || p.QoS == 0 && p.Dup {
			return Errorf(MalformedPacket, "PUBLISH has QoS 3, or QoS 0 and DUP")
		}
	case v == 0: // the caller asks again once it knows the version
	case v == V31: // it leaves the flags of other packets unused
	case flags != t.flags():
		return Errorf(MalformedPacket, "%s has the flags 0x%x, expected 0x%x", t, flags, t.flags())
	}
	return nil
}

// decoder decodes what follows a packet's length.
type decoder struct {
	fields
	version Version
}

// body keeps p.Topic if the packet has the same one, which saves an allocation.
func (d *decoder) body(p *Packet) {
	switch p.Type {
	case Connect:
		d.connect(p)
	case Connack:
		flags := d.byte()
		p.SessionPresent, p.Reason, p.Properties = flags == 1 && d.version != V31, d.reason(Connack), d.properties(Connack)
		d.require(flags == 0 || flags == 1 && p.Reason == Success, MalformedPacket, "CONNACK has invalid flags")
	case Publish:
		d.publish(p)
	case Puback, Pubrec, Pubrel, Pubcomp:
		p.ID = d.packetID()
		d.outcome(p)
	case Subscribe, Unsubscribe:
		p.ID, p.Properties = d.packetID(), d.properties(p.Type)
		d.require(len(d.b) > 0, ProtocolError, "the list of filters is empty")
		for len(d.b) > 0 {
			p.Filters = append(p.Filters, d.filter(p.Type))
		}
	case Suback, Unsuback:
		p.ID, p.Properties = d.packetID(), d.properties(p.Type)
		for more := p.Type == Suback || d.version == V5; more; more = len(d.b) > 0 {
			p.Reasons = append(p.Reasons, d.reason(p.Type))
		}
	case Disconnect, Auth:
		d.outcome(p)
	}
	d.require(len(d.b) == 0, MalformedPacket, "bytes follow the packet's last field")
}

func (d *decoder) properties(t Type) Properties {
	if d.version < V5 {
		return nil
	}
	p := Properties(d.take(d.varint(V5)))
	if err := p.Check(t); err != nil {
		d.fail(err)
	}
	return p
}

func (d *decoder) reason(t Type) Reason {
	switch code := d.byte(); {
	case d.version < V5 && t == Connack && int(code) < len(returnCodes):
		return returnCodes[code]
	case d.version < V5 && t == Suback && (code <= 2 || Reason(code) == UnspecifiedError),
		d.version == V5 && strings.IndexByte(validReasons[t], code) >= 0:
		return Reason(code)
	default:
		d.fail(Errorf(ProtocolError, "%s must not have the reason code 0x%02x", t, code))
		return 0
	}
}

// outcome decodes an optional reason code and optional properties.
func (d *decoder) outcome(p *Packet) {
	if d.version == V5 && len(d.b) > 0 {
		p.Reason = d.reason(p.Type)
	}
	if len(d.b) > 0 {
		p.Properties = d.properties(p.Type)
	}
}

func (d *decoder) publish(p *Packet) {
	if name := d.topic(d.version == V5); string(name) != p.Topic {
		p.Topic = string(name)
	}
	if p.QoS > 0 {
		p.ID = d.packetID()
	}
	p.Properties = d.properties(Publish)
	if p.Topic == "" {
		_, aliased := p.Properties.Uint(TopicAlias)
		d.require(aliased, ProtocolError, "PUBLISH has neither a topic nor an alias")
	}
	p.Payload = d.take(len(d.b))
}

// protocol decodes the start of a CONNECT, and sets the version if it is supported.
func (d *decoder) protocol() (bridge bool) {
	name, level := string(d.binary()), d.byte()
	v := Version(level &^ flagBridge)
	switch {
	case name != V31.protocolName() && name != V5.protocolName():
		d.fail(Errorf(MalformedPacket, "the protocol name is %.16q, expected MQTT", name))
	case v < V31 || v > V5 || name != v.protocolName():
		d.fail(Errorf(UnsupportedVersion, "%s level %d is not supported; use MQTT 3.1, 3.1.1 or 5", name, v))
	case d.version != 0 && d.version != v:
		d.fail(Errorf(ProtocolError, "a second CONNECT names another version"))
	default:
		d.version = v
	}
	return level&flagBridge != 0
}

func (d *decoder) connect(p *Packet) {
	bridge, flags := d.protocol(), d.byte()
	if d.version == V31 { // it ignores unused flags
		flags &^= flagReserved | flag(flags&flagWill == 0, flagsWillQoS|flagWillRetain)
	}
	l := &Login{Bridge: bridge, CleanStart: flags&flagCleanStart != 0, HasUser: flags&flagUser != 0, HasPassword: flags&flagPassword != 0}
	d.require(flags&flagReserved == 0, MalformedPacket, "CONNECT has its reserved flag set")
	d.require(flags&flagsWillQoS != flagsWillQoS, MalformedPacket, "the will has QoS 3")
	d.require(flags&flagWill != 0 || flags&(flagsWillQoS|flagWillRetain) == 0, MalformedPacket,
		"CONNECT has the QoS or RETAIN of a will, but no will")
	d.require(l.HasUser || !l.HasPassword || d.version == V5, MalformedPacket, "CONNECT has a password, but no user name")
	p.Login, l.KeepAlive, p.Properties, l.ClientID = l, uint16(d.uint(2)), d.properties(Connect), string(d.text())
	if flags&flagWill != 0 {
		l.Will = &Message{QoS: flags & flagsWillQoS >> 3, Retain: flags&flagWillRetain != 0,
			Properties: d.properties(will), Topic: string(d.topic(false)), Payload: d.binary()}
	}
	l.HasUser = l.HasUser && d.hasCredential()
	if l.HasUser {
		l.User = string(d.text())
	}
	l.HasPassword = l.HasPassword && d.hasCredential()
	if l.HasPassword {
		l.Password = string(d.binary())
	}
}

// hasCredential is false at the end of a 3.1 CONNECT, whose length overrides its flags.
func (d *decoder) hasCredential() bool { return d.version != V31 || len(d.b) > 0 }

func (d *decoder) filter(t Type) Filter {
	f := Filter{Text: string(d.text())}
	if t == Unsubscribe {
		return f
	}
	options := d.byte()
	f.QoS, f.RetainHandling = options&3, options>>4&3
	f.NoLocal, f.RetainAsPublished = options&flagNoLocal != 0, options&flagRetainAsPublished != 0
	d.require(options < 0x04 || d.version == V5 && options < 0x40, MalformedPacket, "a subscription has reserved options")
	d.require(f.QoS < 3 && f.RetainHandling < 3, ProtocolError, "a subscription has QoS 3 or Retain Handling 3")
	d.require(!f.NoLocal || !topic.IsShared(f.Text), ProtocolError, "a shared subscription has No Local")
	return f
}
