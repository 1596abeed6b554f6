package amqp091

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
)

// PropertyBytes holds a message's properties in wire format: the flags word, then the values in
// flag order. An empty slice means no properties. If the bytes are malformed (see Check), accessors
// return only the values before the error.
type PropertyBytes []byte

// Property identifies a property by its flag bit. Values are encoded from the highest bit to the
// lowest.
type Property uint16

// The basic properties.
const (
	PropertyContentType     Property = 1 << 15
	PropertyContentEncoding Property = 1 << 14
	PropertyHeaders         Property = 1 << 13
	PropertyDeliveryMode    Property = 1 << 12
	PropertyPriority        Property = 1 << 11
	PropertyCorrelationID   Property = 1 << 10
	PropertyReplyTo         Property = 1 << 9
	PropertyExpiration      Property = 1 << 8
	PropertyMessageID       Property = 1 << 7
	PropertyTimestamp       Property = 1 << 6
	PropertyType            Property = 1 << 5
	PropertyUserID          Property = 1 << 4
	PropertyAppID           Property = 1 << 3
	PropertyClusterID       Property = 1 << 2

	flagMore = 1 // announces a second flags word, which Check rejects; the unused bit 1 is ignored
)

// Text reports whether the property is a short string.
func (p Property) Text() bool {
	switch p {
	case PropertyHeaders, PropertyDeliveryMode, PropertyPriority, PropertyTimestamp:
		return false
	}
	return true
}

// Check validates the properties, allocating nothing if they are valid. It rejects a second flags
// word, truncated values, trailing bytes, and invalid headers. The error for invalid headers also
// wraps ErrTable.
func (p PropertyBytes) Check() error {
	if len(p) == 0 {
		return nil
	}
	if len(p) < 2 {
		return fmt.Errorf("%w: no flags word", ErrProperties)
	}
	if p[1]&flagMore != 0 {
		return fmt.Errorf("%w: more than one flags word", ErrProperties)
	}
	c := p.cursor()
	for c.next() {
		if c.property == PropertyHeaders {
			if err := Table(c.value).Check(); err != nil {
				return fmt.Errorf("%w: headers: %w", ErrProperties, err)
			}
		}
	}
	switch {
	case c.truncated:
		return fmt.Errorf("%w: the values are truncated", ErrProperties)
	case len(c.rest) > 0:
		return fmt.Errorf("%w: %d trailing bytes after the last value", ErrProperties, len(c.rest))
	}
	return nil
}

// propertyCursor iterates over the values in a PropertyBytes.
type propertyCursor struct {
	flags     uint16
	rest      []byte // bytes that follow the current value
	property  Property
	value     []byte // current value, without its length prefix
	prefix    int    // size of the length prefix
	truncated bool   // the values were truncated
}

func (p PropertyBytes) cursor() propertyCursor {
	if len(p) < 2 {
		return propertyCursor{}
	}
	return propertyCursor{flags: be.Uint16(p) &^ 3, rest: p[2:]}
}

// next advances to the next value. It returns false at the end or if the value is truncated.
func (c *propertyCursor) next() bool {
	if c.flags == 0 {
		return false
	}
	c.property = Property(1 << 15)
	for c.flags&uint16(c.property) == 0 {
		c.property >>= 1
	}
	c.flags &^= uint16(c.property)
	b, n := c.rest, uint64(0)
	c.prefix = 0
	switch c.property {
	case PropertyDeliveryMode, PropertyPriority:
		n = 1
	case PropertyTimestamp:
		n = 8
	case PropertyHeaders:
		if c.prefix = 4; len(b) >= 4 {
			n = uint64(be.Uint32(b))
		}
	default:
		if c.prefix = 1; len(b) >= 1 {
			n = uint64(b[0])
		}
	}
	if uint64(len(b)) < uint64(c.prefix)+n {
		c.flags, c.truncated = 0, true
		return false
	}
	to := c.prefix + int(n)
	c.value, c.rest = b[c.prefix:to:to], b[to:]
	return true
}

// All yields each present property and its value. Strings and headers come without their length
// prefix.
func (p PropertyBytes) All() iter.Seq2[Property, []byte] {
	return func(yield func(Property, []byte) bool) {
		for c := p.cursor(); c.next(); {
			if !yield(c.property, c.value) {
				return
			}
		}
	}
}

// Has reports whether the property's flag is set.
func (p PropertyBytes) Has(property Property) bool {
	return len(p) >= 2 && be.Uint16(p)&uint16(property) != 0
}

// Value returns a property's value, which aliases p: the bytes of a string, the Table of the
// headers, one byte for the delivery mode or priority, or eight for the timestamp. It does not
// allocate, and reads only the flags if the property is absent.
func (p PropertyBytes) Value(property Property) (value []byte, found bool) {
	if !p.Has(property) {
		return nil, false
	}
	for c := p.cursor(); c.next(); {
		if c.property == property {
			return c.value, true
		}
	}
	return nil, false
}

// Byte returns the value of a one-byte property: the delivery mode or the priority. It returns 0
// and false if the property is absent.
func (p PropertyBytes) Byte(property Property) (n uint8, found bool) {
	if value, found := p.Value(property); found && len(value) == 1 {
		return value[0], true
	}
	return 0, false
}

// Headers returns the headers table, or nil if there is none.
func (p PropertyBytes) Headers() Table {
	t, _ := p.Value(PropertyHeaders)
	return t
}

// span returns the byte range of a property's value, including its length prefix. For an absent
// property it returns the empty range where the value would be inserted.
func (p PropertyBytes) span(property Property) (from, to int) {
	c := p.cursor()
	for at := len(p) - len(c.rest); ; at = len(p) - len(c.rest) {
		if !c.next() || c.property < property {
			return at, at
		}
		if c.property == property {
			return at, len(p) - len(c.rest)
		}
	}
}

// AppendWith appends a copy of p to dst with one property replaced. value has the form that Value
// returns; nil removes the property. Strings are truncated to 255 bytes. dst must not overlap p.
func (p PropertyBytes) AppendWith(dst []byte, property Property, value []byte) PropertyBytes {
	if len(p) < 2 {
		p = PropertyBytes{0, 0}
	}
	at := len(dst)
	from, to := p.span(property)
	dst = append(dst, p[:from]...)
	flags := be.Uint16(p) &^ uint16(property)
	if value != nil {
		flags |= uint16(property)
		switch property {
		case PropertyDeliveryMode, PropertyPriority, PropertyTimestamp:
			dst = append(dst, value...)
		case PropertyHeaders:
			dst = appendLong(dst, value)
		default:
			dst = appendShort(dst, value)
		}
	}
	be.PutUint16(dst[at:], flags)
	return append(dst, p[to:]...)
}

// AppendWithField appends a copy of p to dst with fields added at the end of the headers, removing
// existing headers of the same names. fields holds one or more fields encoded by AppendField. Other
// headers keep their encoding and order. dst must not overlap p.
func (p PropertyBytes) AppendWithField(dst []byte, fields []byte) PropertyBytes {
	return p.appendHeaders(dst, fields, func(name []byte) bool {
		n, _, rest, ok := Table(fields).next()
		for ok && !bytes.Equal(n, name) {
			n, _, rest, ok = rest.next()
		}
		return !ok
	})
}

// AppendWithoutHeader appends a copy of p to dst with all headers of the given name removed. Other
// headers keep their encoding and order. dst must not overlap p.
func (p PropertyBytes) AppendWithoutHeader(dst []byte, name string) PropertyBytes {
	if _, found := p.Headers().Lookup(name); !found {
		return append(dst, p...)
	}
	return p.appendHeaders(dst, nil, func(n []byte) bool { return string(n) != name })
}

// appendHeaders appends a copy of p whose headers are those accepted by keep, followed by fields.
func (p PropertyBytes) appendHeaders(dst []byte, fields []byte, keep func(name []byte) bool) PropertyBytes {
	if len(p) < 2 {
		p = PropertyBytes{0, 0}
	}
	at := len(dst)
	from, to := p.span(PropertyHeaders)
	dst = append(append(dst, p[:from]...), 0, 0, 0, 0)
	be.PutUint16(dst[at:], be.Uint16(p)|uint16(PropertyHeaders))
	start := len(dst)
	if from < to {
		// Copy each run of kept headers in one append.
		t := Table(p[from+4 : to])
		kept := t
		for n, _, rest, ok := t.next(); ok; n, _, rest, ok = t.next() {
			if !keep(n) {
				dst = append(dst, kept[:len(kept)-len(t)]...)
				kept = rest
			}
			t = rest
		}
		dst = append(dst, kept...)
	}
	dst = append(dst, fields...)
	be.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return append(dst, p[to:]...)
}

// Clone returns a copy of p, or nil if no property is present.
func (p PropertyBytes) Clone() PropertyBytes {
	if len(p) < 2 || be.Uint16(p)&^3 == 0 {
		return nil
	}
	return slices.Clone(p)
}
