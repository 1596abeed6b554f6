package mqtt

import "slices"

// Append appends a packet, which it does not validate. The caller then sends p.Pending more bytes.
// Before version 5, it omits properties and uses the nearest return code.
func Append(b []byte, v Version, p *Packet) []byte {
	first := byte(p.Type)<<4 | p.Type.flags()
	if p.Type == Publish {
		first |= flag(p.Dup, flagDup) | p.QoS<<1 | flag(p.Retain, flagRetain)
	}
	header, body := measure(v, p)
	start, size := len(b), header+body-p.Pending
	b = slices.Grow(b, size)[:start+size]
	e := encoder{version: v, b: b[start:]}
	e.byte(first)
	e.varint(body)
	e.body(p)
	return b
}

// Size returns the bytes of a whole packet, including p.Pending.
func Size(v Version, p *Packet) int {
	header, body := measure(v, p)
	return header + body
}

func measure(v Version, p *Packet) (header, body int) {
	e := encoder{version: v, n: p.Pending}
	e.body(p)
	body, e.n = e.n, 1
	e.varint(body)
	return e.n, body
}

// encoder writes fields to b, or only counts their bytes if b is nil.
type encoder struct {
	version Version
	b       []byte
	n       int
}

func put[T ~string | ~[]byte](e *encoder, s T) {
	if e.b != nil {
		copy(e.b[e.n:], s)
	}
	e.n += len(s)
}

func (e *encoder) byte(b byte) {
	if e.b != nil {
		e.b[e.n] = b
	}
	e.n++
}

func (e *encoder) uint16(n uint16) {
	e.byte(byte(n >> 8))
	e.byte(byte(n))
}

func (e *encoder) varint(n int) {
	for ; n >= 0x80; n >>= 7 {
		e.byte(byte(n) | 0x80)
	}
	e.byte(byte(n))
}

func (e *encoder) text(s string) {
	e.uint16(uint16(len(s)))
	put(e, s)
}

func (e *encoder) properties(p Properties) {
	if e.version == V5 {
		e.varint(len(p))
		put(e, p)
	}
}

func (e *encoder) body(p *Packet) {
	switch p.Type {
	case Connect:
		e.connect(p.Login, p.Properties)
	case Connack:
		e.connack(p)
	case Publish:
		e.text(p.Topic)
		if p.QoS > 0 {
			e.uint16(p.ID)
		}
		e.properties(p.Properties)
		put(e, p.Payload)
	case Puback, Pubrec, Pubrel, Pubcomp:
		e.uint16(p.ID)
		e.outcome(p)
	case Subscribe, Unsubscribe:
		e.uint16(p.ID)
		e.properties(p.Properties)
		e.filters(p)
	case Suback, Unsuback:
		e.uint16(p.ID)
		e.properties(p.Properties)
		for _, r := range p.Reasons {
			if e.version == V5 {
				e.byte(byte(r))
			} else if p.Type == Suback {
				e.byte(byte(min(r, UnspecifiedError)))
			}
		}
	case Disconnect, Auth:
		e.outcome(p)
	}
}

// outcome writes a reason code and properties, unless both have their defaults.
func (e *encoder) outcome(p *Packet) {
	if e.version == V5 && (p.Reason != Success || len(p.Properties) > 0) {
		e.byte(byte(p.Reason))
		e.properties(p.Properties)
	}
}

func (e *encoder) connect(l *Login, properties Properties) {
	flags := flag(l.CleanStart, flagCleanStart) | flag(l.HasUser, flagUser) | flag(l.HasPassword, flagPassword)
	if l.Will != nil {
		flags |= flagWill | l.Will.QoS<<3 | flag(l.Will.Retain, flagWillRetain)
	}
	e.text(e.version.protocolName())
	e.byte(byte(e.version) | flag(l.Bridge, flagBridge))
	e.byte(flags)
	e.uint16(l.KeepAlive)
	e.properties(properties)
	e.text(l.ClientID)
	if l.Will != nil {
		e.properties(l.Will.Properties)
		e.text(l.Will.Topic)
		e.uint16(uint16(len(l.Will.Payload)))
		put(e, l.Will.Payload)
	}
	if l.HasUser {
		e.text(l.User)
	}
	if l.HasPassword {
		e.text(l.Password)
	}
}

func (e *encoder) connack(p *Packet) {
	code := int(p.Reason)
	if e.version < V5 {
		if code = slices.Index(returnCodes, p.Reason); code < 0 {
			code = slices.Index(returnCodes, ServerUnavailable)
		}
	}
	e.byte(flag(p.SessionPresent && e.version != V31, 1))
	e.byte(byte(code))
	e.properties(p.Properties)
}

func (e *encoder) filters(p *Packet) {
	for _, f := range p.Filters {
		e.text(f.Text)
		options := f.QoS
		if e.version == V5 {
			options |= flag(f.NoLocal, flagNoLocal) | flag(f.RetainAsPublished, flagRetainAsPublished) | f.RetainHandling<<4
		}
		if p.Type == Subscribe {
			e.byte(options)
		}
	}
}
