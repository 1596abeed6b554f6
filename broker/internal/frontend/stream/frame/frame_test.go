package frame

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

const twoMessages = "\x00\x00\x00\x01a\x00\x00\x00\x02bc"

func compress(t testing.TB, c codec, data []byte) []byte {
	var b bytes.Buffer
	var w io.WriteCloser
	switch c {
	case uncompressed:
		return data
	case gzipCodec:
		w = gzip.NewWriter(&b)
	case snappyCodec:
		w = snappy.NewBufferedWriter(&b)
	case lz4Codec:
		w = lz4.NewWriter(&b)
	case zstdCodec:
		w, _ = zstd.NewWriter(&b)
	}
	if _, err := w.Write(data); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func unpack(e Entry) ([]byte, error) {
	if err := e.Check(1 << 20); err != nil {
		return nil, err
	}
	return e.AppendMessages(nil, 1<<20)
}

func TestEveryCodecStopsAtTheDeclaredSize(t *testing.T) {
	for c := range zstdCodec + 1 {
		e := Entry{IsBatch: true, Messages: 2, Size: len(twoMessages), codec: c, stored: compress(t, c, []byte(twoMessages))}
		bomb, short := e, e
		bomb.stored = compress(t, c, append([]byte(twoMessages), make([]byte, 2*MaxUnpacked)...))
		short.stored = short.stored[:len(short.stored)/2]
		for _, bad := range []Entry{bomb, short} {
			if got, err := unpack(bad); err == nil || cap(got) > 2*e.Size {
				t.Errorf("%s: got %d bytes, %v", codecNames[c], cap(got), err)
			}
		}
		if got, err := unpack(e); err != nil || string(got) != twoMessages {
			t.Errorf("%s: got %q, %v", codecNames[c], got, err)
		}
	}
}

func FuzzUnpack(f *testing.F) {
	for c := range zstdCodec + 1 {
		f.Add(uint8(c), uint16(2), uint16(len(twoMessages)), compress(f, c, []byte(twoMessages)))
	}
	f.Fuzz(func(t *testing.T, c uint8, messages, size uint16, stored []byte) {
		got, err := unpack(Entry{IsBatch: true, Messages: int(messages), Size: int(size), codec: codec(c & 7), stored: stored})
		if err != nil {
			return
		}
		list := fields{b: got}
		for range messages {
			list.take(uint64(list.uint32()))
		}
		if len(got) != int(size) || list.failed || len(list.b) > 0 {
			t.Fatalf("%x is not %d messages in %d bytes", got, messages, size)
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(Begin(nil, Publish).Uint8(1).Count(2).Uint64(1).Uint32(1).Uint8('a').
		Uint64(2).Uint8(0x80).Uint16(1).Uint32(4).Uint32(4).Uint32(0).End())
	f.Add(begin(nil, Publish, 2).Uint8(1).Count(1).Uint64(1).Text("red").Uint32(0).End())
	f.Add(Begin(Begin(nil, Heartbeat).End(), Subscribe).Uint32(1).Uint8(0).Text("s").Uint16(4).Uint64(9).Uint16(1).
		Properties(Property{"name", "g"}).End())
	f.Add(Begin(nil, CreateSuperStream).Uint32(1).Text("s").Texts([]string{"a"}).Texts([]string{"0"}).Count(0).End())
	f.Add(Begin(nil, SaslAuthenticate).Uint32(1).Text("PLAIN").Uint32(600).Text(string(make([]byte, 598))).End())
	f.Fuzz(func(t *testing.T, input []byte) {
		whole, trickled := NewReader(bytes.NewReader(input), 1<<16), NewReader(iotest.OneByteReader(bytes.NewReader(input)), 1<<16)
		whole.MaxPublish, trickled.MaxPublish = 1<<17, 1<<17
		for {
			b, err := whole.Next()
			if same, other := trickled.Next(); !bytes.Equal(b, same) || (err == nil) != (other == nil) {
				t.Fatalf("got %x, %v, and byte by byte %x, %v", b, err, same, other)
			}
			if err != nil {
				return
			}
			var r Request
			if err := Decode(b, &r); err != nil {
				if !errors.Is(err, ErrMalformed) {
					t.Fatal(err)
				}
				continue
			}
			if elements := len(r.Names) + len(r.Keys) + len(r.Properties); 2*elements > len(b) {
				t.Fatalf("%d bytes became %d elements", len(b), elements)
			}
			count := uint32(0)
			for e := new(Entry); r.Entries.Next(e); {
				count++
			}
			if r.Key == Publish && count < be.Uint32(b[5:]) {
				t.Fatalf("got %d entries from %x", count, b)
			}
		}
	})
}
