package frame

import (
	"fmt"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
)

// maxListed bounds a list of strings, each of which takes more memory than it does bytes.
const maxListed = 16_384

// Request is a frame from a client. Only the fields of its command are set.
type Request struct {
	Key         Key // without Response
	Version     uint16
	Correlation uint32

	ID         uint8  // of a publisher or a subscription
	Name       string // a stream, a super stream, a vhost or a mechanism
	Reference  string // a publisher's or a consumer's name, a routing key, or the reason for a close
	Names      []string
	Keys       []string // the binding keys of Names
	Properties []Property
	Start      streamarg.OffsetSpec
	Offset     uint64
	Credit     uint16
	Code       Code

	FrameMax, Heartbeat uint32
	DeliverVersion      uint16 // the highest that the client has listed

	// These fields share the frame's memory.
	Secret  []byte
	Entries Entries
}

// Decode parses a frame from Reader.Next. It ignores bytes after the last field, which some clients send.
func Decode(b []byte, r *Request) error {
	f := fields{b: b}
	key := Key(f.uint16())
	*r = Request{Key: key &^ Response, Version: f.uint16()}
	known := r.Version == 1 || r.Version == 2 && key == Publish
	switch key {
	case Publish:
		r.ID = f.uint8()
		r.Entries = f.entries(r.Version)
	case Credit:
		r.ID, r.Credit = f.uint8(), f.uint16()
	case StoreOffset:
		r.Reference, r.Name, r.Offset = f.string(), f.string(), f.uint64()
	case Tune, Tune | Response:
		r.FrameMax, r.Heartbeat = f.uint32(), f.uint32()
	case Heartbeat:
	default:
		r.Correlation = f.uint32()
		known = f.correlated(key, r) && known
	}
	switch {
	case len(b) >= 4 && !known:
		return fmt.Errorf("%w: command 0x%04x of version %d is unknown", ErrMalformed, key, r.Version)
	case f.failed:
		return fmt.Errorf("%w: a length, count or type in command 0x%04x is invalid", ErrMalformed, key)
	}
	return nil
}

// correlated reads the fields after a correlation ID, and reports whether the command is known.
func (f *fields) correlated(key Key, r *Request) bool {
	switch key {
	case DeclarePublisher:
		r.ID, r.Reference, r.Name = f.uint8(), f.string(), f.string()
	case QueryPublisherSequence, QueryOffset, Route:
		r.Reference, r.Name = f.string(), f.string()
	case DeletePublisher, Unsubscribe:
		r.ID = f.uint8()
	case Subscribe:
		r.ID, r.Name, r.Start, r.Credit, r.Properties = f.uint8(), f.string(), f.offset(), f.uint16(), f.properties()
	case ResolveOffsetSpec:
		r.Name, r.Start, r.Properties = f.string(), f.offset(), f.properties()
	case Create:
		r.Name, r.Properties = f.string(), f.properties()
	case CreateSuperStream:
		r.Name, r.Names, r.Keys, r.Properties = f.string(), f.strings(), f.strings(), f.properties()
	case Delete, DeleteSuperStream, Open, Partitions, StreamStats:
		r.Name = f.string()
	case Metadata:
		r.Names = f.strings()
	case PeerProperties:
		r.Properties = f.properties()
	case SaslHandshake:
	case SaslAuthenticate:
		r.Name = f.string()
		if size := f.uint32(); size != 1<<32-1 {
			r.Secret = f.take(uint64(size))
		}
	case Close:
		r.Code, r.Reference = Code(f.uint16()), f.string()
	case Close | Response:
		r.Key = key
	case ConsumerUpdate | Response:
		if r.Code = Code(f.uint16()); len(f.b) > 0 {
			r.Start = f.offset()
		}
	case ExchangeCommandVersions:
		for range f.count(6) {
			if key, _, highest := Key(f.uint16()), f.uint16(), f.uint16(); key == Deliver {
				r.DeliverVersion = highest
			}
		}
	default:
		return false
	}
	return true
}

// fields reads the fields of a frame. After an error it is empty, and returns zero values.
type fields struct {
	b      []byte
	failed bool
}

func (f *fields) fail() { f.b, f.failed = nil, true }

func (f *fields) take(n uint64) (b []byte) {
	if n > uint64(len(f.b)) {
		f.fail()
		return nil
	}
	b, f.b = f.b[:n:n], f.b[n:]
	return b
}

var zeros [8]byte

func (f *fields) number(bytes uint64) []byte {
	if b := f.take(bytes); b != nil {
		return b
	}
	return zeros[:]
}

func (f *fields) uint8() uint8   { return f.number(1)[0] }
func (f *fields) uint16() uint16 { return be.Uint16(f.number(2)) }
func (f *fields) uint32() uint32 { return be.Uint32(f.number(4)) }
func (f *fields) uint64() uint64 { return be.Uint64(f.number(8)) }

// text returns a string's bytes, which are nil only for null.
func (f *fields) text() []byte {
	if size := f.uint16(); size != 1<<16-1 {
		return f.take(uint64(size))
	}
	return nil
}

func (f *fields) string() string { return string(f.text()) }

// count reads the length of a list whose elements take at least the given bytes.
func (f *fields) count(each int) int {
	n := uint64(f.uint32())
	if n > maxListed || n*uint64(each) > uint64(len(f.b)) {
		f.fail()
		return 0
	}
	return int(n)
}

func (f *fields) strings() []string {
	list := make([]string, f.count(2))
	for i := range list {
		list[i] = f.string()
	}
	return list
}

// properties reads a map, which may be absent at the end of a frame.
func (f *fields) properties() []Property {
	if len(f.b) == 0 {
		return nil
	}
	list := make([]Property, f.count(4))
	for i := range list {
		list[i] = Property{f.string(), f.string()}
	}
	return list
}

func (f *fields) offset() (s streamarg.OffsetSpec) {
	s.Type = streamarg.OffsetType(f.uint16())
	if s.Type > streamarg.AtTimestamp {
		f.fail()
	} else if s.Type >= streamarg.AtOffset {
		s.Value = int64(f.uint64())
	}
	return s
}
