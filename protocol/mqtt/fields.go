package mqtt

import (
	"bytes"
	"unicode/utf8"
)

// errOverrun is compared by a Reader that has only a part of the packet.
var errOverrun = Errorf(MalformedPacket, "a field overruns its packet")

// fields decodes consecutive fields. After the first error, all are zero.
type fields struct {
	b   []byte
	err error
}

func (f *fields) fail(err error) {
	if f.err == nil {
		f.b, f.err = nil, err
	}
}

func (f *fields) require(ok bool, reason Reason, otherwise string) {
	if !ok {
		f.fail(&Error{reason, otherwise})
	}
}

func (f *fields) take(n int) (b []byte) {
	if n > len(f.b) {
		f.fail(errOverrun)
	} else if n > 0 {
		b, f.b = f.b[:n:n], f.b[n:]
	}
	return b
}

func (f *fields) uint(width int) (n uint32) {
	for _, b := range f.take(width) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (f *fields) byte() byte { return byte(f.uint(1)) }

// varint decodes a variable byte integer. Only version 5 requires the shortest encoding.
func (f *fields) varint(v Version) (n int) {
	for shift := 0; shift < 28; shift += 7 {
		b := f.byte()
		n |= int(b&0x7f) << shift
		if b < 0x80 {
			f.require(b > 0 || shift == 0 || v < V5, MalformedPacket, "a variable byte integer has needless bytes")
			return n
		}
	}
	f.fail(Errorf(MalformedPacket, "a variable byte integer has more than four bytes"))
	return 0
}

func (f *fields) binary() []byte { return f.take(int(f.uint(2))) }

func (f *fields) text() []byte {
	b := f.binary()
	f.require(utf8.Valid(b) && bytes.IndexByte(b, 0) < 0, MalformedPacket, "a string contains invalid UTF-8 or U+0000")
	return b
}

func (f *fields) topic(mayBeEmpty bool) []byte {
	b := f.text()
	f.require(len(b) > 0 || mayBeEmpty, ProtocolError, "a topic is empty")
	f.require(bytes.IndexByte(b, '+') < 0 && bytes.IndexByte(b, '#') < 0, ProtocolError, "a topic contains a wildcard")
	return b
}

func (f *fields) packetID() uint16 {
	id := f.uint(2)
	f.require(id != 0, ProtocolError, "the packet ID is 0")
	return uint16(id)
}
