package command

import (
	"encoding/binary"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// AppendToStream appends the messages of one publisher to a stream, without routing them or looking
// into them. It stores all that are not duplicates, or none. Result.Routed counts the stored ones.
//
// A Publisher other than "" has a last ID in the stream, and an entry whose ID does not exceed that is
// a duplicate.
type AppendToStream struct {
	Queue     uint64
	Publisher string
	// Continues says that the publisher has sent earlier commands, whose highest ID is Previous. If the
	// last ID is lower, one of them was refused, and so is this one. Its IDs would otherwise turn the
	// retry of the refused messages into duplicates.
	Continues bool
	Previous  uint64
	Messages  uint32 // in Entries
	Entries   []byte // see AppendStreamEntry
}

func (AppendToStream) opcode() Opcode { return OpAppendToStream }

func (c AppendToStream) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 6), c.Queue), c.Publisher)
	b = wire.AppendUint(wire.AppendBool(b, c.Continues), c.Previous)
	return wire.AppendBin(wire.AppendUint(b, uint64(c.Messages)), c.Entries)
}

func decodeAppendToStream(d *Decoder) Command {
	d.ExpectArray(6)
	return &AppendToStream{Queue: d.Uint(), Publisher: d.Str(), Continues: d.Bool(), Previous: d.Uint(),
		Messages: d.Uint32(), Entries: d.Bin()}
}

// MaxStreamBody is the size limit of a message in AppendToStream, from feature.StreamEntries on.
const MaxStreamBody = 8 << 20

// opaqueFlags starts the properties of a message from AppendToStream, and the filter value follows. In
// AMQP 0-9-1 it would announce a second flags word, which the other front ends refuse. So would
// emptyFilterFlags, which are the properties if the filter value is "".
const opaqueFlags, emptyFilterFlags = "\x00\x01", "\x00\x03"

// OpaqueFilter reports whether a message comes from AppendToStream, and returns its filter value. That
// is nil if there is none.
func OpaqueFilter(properties []byte) (filter []byte, opaque bool) {
	switch flags := properties[:min(len(properties), len(opaqueFlags))]; {
	case string(properties) == opaqueFlags:
		return nil, true
	case string(flags) == opaqueFlags, string(properties) == emptyFilterFlags:
		return properties[len(flags):], true
	}
	return nil, false
}

// AppendStreamEntry appends the start of an entry to AppendToStream.Entries. The caller then appends
// each of its messages, after the size as a big-endian uint32. filter is nil for none, and needs
// feature.StreamEntries if it is empty.
func AppendStreamEntry(b []byte, id uint64, messages int, filter []byte) []byte {
	flags := opaqueFlags
	if filter != nil && len(filter) == 0 {
		flags = emptyFilterFlags
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, id), uint64(messages))
	return append(append(binary.AppendUvarint(b, uint64(len(flags)+len(filter))), flags...), filter...)
}

// StreamMessages reads AppendToStream.Entries, whose memory its fields share.
type StreamMessages struct {
	ID               uint64
	First            bool // the message is the first of its entry
	Properties, Body []byte

	rest    []byte
	left    uint64 // messages in the current entry
	invalid bool
}

// NewStreamMessages returns a reader that is before the first message.
func NewStreamMessages(entries []byte) StreamMessages { return StreamMessages{rest: entries} }

// Next moves to the next message. It returns false at the end, and if the entries are malformed.
func (m *StreamMessages) Next() bool {
	m.First = m.left == 0
	if m.First {
		if len(m.rest) == 0 {
			return false
		}
		m.ID, m.left = m.uvarint(), m.uvarint()
		m.Properties = m.take(m.uvarint())
		if _, opaque := OpaqueFilter(m.Properties); !opaque || m.left == 0 {
			m.invalid = true
		}
	}
	if size := m.take(4); !m.invalid {
		m.Body = m.take(uint64(binary.BigEndian.Uint32(size)))
		m.left--
	}
	return !m.invalid
}

// Invalid reports whether Next has found malformed entries.
func (m *StreamMessages) Invalid() bool { return m.invalid }

func (m *StreamMessages) uvarint() uint64 {
	v, n := binary.Uvarint(m.rest)
	if n <= 0 {
		m.invalid = true
		return 0
	}
	m.rest = m.rest[n:]
	return v
}

func (m *StreamMessages) take(n uint64) (b []byte) {
	if n > uint64(len(m.rest)) {
		m.invalid = true
		return nil
	}
	b, m.rest = m.rest[:n:n], m.rest[n:]
	return b
}

// StoreOffset records an offset under a consumer's name. The offset means nothing to the stream: it
// may be lower than the previous one, or beyond the last message.
type StoreOffset struct {
	Queue  uint64
	Name   string
	Offset uint64
}

func (StoreOffset) opcode() Opcode { return OpStoreOffset }

func (c StoreOffset) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), c.Name), c.Offset)
}

func decodeStoreOffset(d *Decoder) Command {
	d.ExpectArray(3)
	return &StoreOffset{Queue: d.Uint(), Name: d.Str(), Offset: d.Uint()}
}

// StreamNameKind tells apart the names that a stream keeps. The values are stored.
type StreamNameKind uint8

// The kinds of names.
const (
	PublisherName StreamNameKind = iota // with its last ID; see AppendToStream
	OffsetName                          // see StoreOffset
)

// DeleteStreamName deletes a publisher's last ID or a stored offset. It fails with NotFound if there is
// none.
type DeleteStreamName struct {
	Queue uint64
	Kind  StreamNameKind
	Name  string
}

func (DeleteStreamName) opcode() Opcode { return OpDeleteStreamName }

func (c DeleteStreamName) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), uint64(c.Kind)), c.Name)
}

func decodeDeleteStreamName(d *Decoder) Command {
	d.ExpectArray(3)
	queue, kind := d.Uint(), d.Uint()
	if kind > uint64(OffsetName) {
		d.Fail()
	}
	return &DeleteStreamName{Queue: queue, Kind: StreamNameKind(kind), Name: d.Str()}
}

// CountSubscription records that a consumer of the stream protocol has subscribed to a stream, or has
// unsubscribed at its own request. Any other consumer may still resume at its offset, which a new stream
// of that name therefore does not use again. The command does nothing if the stream is missing.
type CountSubscription struct {
	Queue uint64
	Ended bool
}

func (CountSubscription) opcode() Opcode { return OpCountSubscription }

func (c CountSubscription) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Ended)
}

func decodeCountSubscription(d *Decoder) Command {
	d.ExpectArray(2)
	return &CountSubscription{Queue: d.Uint(), Ended: d.Bool()}
}
