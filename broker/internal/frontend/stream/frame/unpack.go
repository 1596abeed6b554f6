package frame

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// MaxUnpacked is the size limit of a sub-batch's messages, with four bytes and the filter value for each.
const MaxUnpacked = 8 << 20

// MaxFilter is the size limit of a filter value.
const MaxFilter = 1024

type codec uint8

const (
	uncompressed codec = iota
	gzipCodec
	snappyCodec // the framed format
	lz4Codec    // likewise
	zstdCodec
)

var codecNames = [...]string{"no compression", "gzip", "Snappy", "LZ4", "zstd"}

// Check returns an error if the header of an entry is invalid, or a single message exceeds maxMessage.
func (e *Entry) Check(maxMessage int) error {
	switch {
	case !e.IsBatch && e.Size-4 > maxMessage:
		return errMessageSize(e.Size-4, maxMessage)
	case len(e.Filter) > MaxFilter:
		return fmt.Errorf("a filter value of %d bytes exceeds the limit of %d", len(e.Filter), MaxFilter)
	case e.codec > zstdCodec:
		return fmt.Errorf("a sub-batch has the unknown compression %d", e.codec)
	case e.IsBatch && e.StoredSize() > MaxUnpacked:
		return fmt.Errorf("a sub-batch exceeds %d bytes unpacked, with its filter value for each message", MaxUnpacked)
	case e.Messages == 0 || 4*e.Messages > e.Size:
		return fmt.Errorf("a sub-batch declares %d messages in %d bytes", e.Messages, e.Size)
	}
	return nil
}

func errMessageSize(size, limit int) error {
	return fmt.Errorf("a message of %d bytes exceeds the limit of %d", size, limit)
}

// AppendMessages appends the e.Size bytes of an entry that has passed Check: each message after its size.
// It never writes more. After an error, the caller must discard what it has appended.
func (e *Entry) AppendMessages(b []byte, maxMessage int) ([]byte, error) {
	if !e.IsBatch {
		return append(b, e.stored...), nil
	}
	start := len(b)
	b = slices.Grow(b, e.Size)[:start+e.Size]
	u := unpackers.Get().(*unpacker)
	defer unpackers.Put(u)
	if err := u.unpack(b[start:len(b):len(b)], e); err != nil {
		return b, fmt.Errorf("a sub-batch with %s does not unpack to its declared %d bytes: %w", codecNames[e.codec], e.Size, err)
	}
	f := fields{b: b[start:]}
	for n := 0; n < e.Messages && !f.failed; n++ {
		if m := f.take(uint64(f.uint32())); len(m) > maxMessage {
			return b, errMessageSize(len(m), maxMessage)
		}
	}
	if f.failed || len(f.b) > 0 {
		return b, fmt.Errorf("a sub-batch does not consist of its declared %d messages", e.Messages)
	}
	return b, nil
}

// unpacker holds decoders, which are costly to create.
type unpacker struct {
	source bytes.Reader
	gzip   gzip.Reader
	snappy *snappy.Reader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder // has no goroutine, and so needs no Close
}

var unpackers = sync.Pool{New: func() any { return new(unpacker) }}

var errOtherSize = errors.New("it has another size")

// unpack fills to, which has no spare capacity.
func (u *unpacker) unpack(to []byte, e *Entry) error {
	if e.codec == zstdCodec {
		return u.unpackZstd(to, e.stored)
	}
	u.source.Reset(e.stored)
	defer u.source.Reset(nil)
	r, err := u.reader(e.codec)
	if err == nil {
		_, err = io.ReadFull(r, to)
	}
	if err != nil {
		return err
	}
	// Reading on also verifies the checksum.
	if n, err := io.ReadFull(r, make([]byte, 1)); n > 0 {
		return errOtherSize
	} else if err != io.EOF {
		return err
	}
	return nil
}

func (u *unpacker) reader(c codec) (io.Reader, error) {
	switch c {
	case gzipCodec:
		return &u.gzip, u.gzip.Reset(&u.source)
	case snappyCodec:
		if u.snappy == nil {
			u.snappy = snappy.NewReader(nil)
		}
		u.snappy.Reset(&u.source)
		return u.snappy, nil
	case lz4Codec:
		if u.lz4 == nil {
			u.lz4 = lz4.NewReader(nil)
		}
		u.lz4.Reset(&u.source)
		return u.lz4, nil
	}
	return &u.source, nil
}

// unpackZstd decodes in one piece, so that the window that a frame declares takes no memory.
func (u *unpacker) unpackZstd(to, stored []byte) (err error) {
	if u.zstd == nil {
		u.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderMaxMemory(1<<31-1))
		if err != nil {
			return err
		}
	}
	out, err := u.zstd.DecodeAll(stored, to[:0])
	if err == nil && len(out) != len(to) {
		return errOtherSize
	}
	if err == nil && &out[0] != &to[0] {
		copy(to, out)
	}
	return err
}
