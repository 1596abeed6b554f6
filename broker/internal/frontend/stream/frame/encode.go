package frame

import (
	"hash/crc32"
	"math"
	"strings"
)

// Builder appends one frame to a buffer. Each method returns the builder with its field added.
type Builder struct {
	b     []byte
	start int
}

// Begin starts a frame of version 1.
func Begin(b []byte, key Key) Builder { return begin(b, key, 1) }

func begin(b []byte, key Key, version uint16) Builder {
	return Builder{b, len(b)}.Uint32(0).Uint16(uint16(key)).Uint16(version)
}

// BeginAnswer starts the answer to a request.
func BeginAnswer(b []byte, r *Request, code Code) Builder {
	return Begin(b, r.Key|Response).Uint32(r.Correlation).Code(code)
}

// Uint8, like the methods for the other numbers, adds one.
func (f Builder) Uint8(v uint8) Builder   { return Builder{append(f.b, v), f.start} }
func (f Builder) Uint16(v uint16) Builder { return Builder{be.AppendUint16(f.b, v), f.start} }
func (f Builder) Uint32(v uint32) Builder { return Builder{be.AppendUint32(f.b, v), f.start} }
func (f Builder) Uint64(v uint64) Builder { return Builder{be.AppendUint64(f.b, v), f.start} }
func (f Builder) Code(c Code) Builder     { return f.Uint16(uint16(c)) }
func (f Builder) Count(n int) Builder     { return f.Uint32(uint32(n)) }

// Text adds a string, and cuts one that its length field could not hold.
func (f Builder) Text(s string) Builder {
	s = s[:min(len(s), math.MaxInt16)]
	return Builder{append(be.AppendUint16(f.b, uint16(len(s))), s...), f.start}
}

// Texts adds a list of strings.
func (f Builder) Texts(list []string) Builder {
	f = f.Count(len(list))
	for _, s := range list {
		f = f.Text(s)
	}
	return f
}

// Properties adds a map.
func (f Builder) Properties(list ...Property) Builder {
	f = f.Count(len(list))
	for _, p := range list {
		f = f.Text(p.Key).Text(p.Value)
	}
	return f
}

// End returns the buffer with the complete frame.
func (f Builder) End() []byte {
	be.PutUint32(f.b[f.start:], uint32(len(f.b)-f.start-4))
	return f.b
}

// AppendClose appends the server's request to close the connection.
func AppendClose(b []byte, code Code, reason string) []byte {
	return Begin(b, Close).Uint32(1).Code(code).Text(strings.ToValidUTF8(reason, "?")).End()
}

// Chunk describes the messages of one Deliver.
type Chunk struct {
	Subscription uint8
	Version      uint16
	Last         uint64 // the stream's last offset; only in version 2
	First        uint64 // the offset of the first message; the others follow without a gap
	Time         int64  // Unix ms
	Messages     int
}

const chunkHeaderBytes = 48

// HeadBytes returns the size of what precedes the messages. Each of those follows its size as a uint32.
func (c *Chunk) HeadBytes() int {
	if c.Version >= 2 {
		return 17 + chunkHeaderBytes
	}
	return 9 + chunkHeaderBytes
}

// PutHead writes the HeadBytes of a frame whose messages are the given parts.
func (c *Chunk) PutHead(head []byte, parts ...[]byte) {
	var crc, size uint32
	for _, p := range parts {
		crc, size = crc32.Update(crc, crc32.IEEETable, p), size+uint32(len(p))
	}
	f := begin(head[:0], Deliver, c.Version).Uint8(c.Subscription)
	if c.Version >= 2 {
		f = f.Uint64(c.Last)
	}
	const magic, userChunk, epoch, noTrailer, noBloomFilter = 0x50, 0, 1, 0, 0
	f.Uint8(magic).Uint8(userChunk).Uint16(uint16(c.Messages)).Count(c.Messages).Uint64(uint64(c.Time)).Uint64(epoch).
		Uint64(c.First).Uint32(crc).Uint32(size).Uint32(noTrailer).Uint32(noBloomFilter)
	be.PutUint32(head, uint32(c.HeadBytes()-4)+size)
}
