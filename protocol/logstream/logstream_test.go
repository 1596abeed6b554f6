package logstream

import (
	"bytes"
	"hash/crc32"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"
)

func encode(r Record) []byte {
	var b bytes.Buffer
	_ = Write(&b, r)
	return b.Bytes()
}

var (
	beat    = Heartbeat{Index: 7, Time: time.UnixMilli(1e12).UTC(), Hash: 9, FeatureLevel: 18}
	message = Message{[]byte("e"), []byte("k"), []byte{0, 0}, []byte("body")}
)

func TestRoundTrip(t *testing.T) {
	large := Record{Index: 1, Term: 2, Data: bytes.Repeat([]byte("abc"), trustedBytes)}
	if got, err := Read(bytes.NewReader(encode(large))); err != nil || !reflect.DeepEqual(got, large) {
		t.Errorf("a large record differs: %v", err)
	}
	if got, err := beat.Record().Heartbeat(); err != nil || got != beat {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := message.Record().Message(); err != nil || !reflect.DeepEqual(got, message) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestEveryFlipAndTruncationIsDetected(t *testing.T) {
	intact := encode(message.Record())
	for bit := range 8 * len(intact) {
		flipped := bytes.Clone(intact)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, data := range [][]byte{flipped, intact[:max(1, bit/8)]} {
			if _, err := Read(bytes.NewReader(data)); err == nil || err == io.EOF {
				t.Fatalf("%x: %v", data, err)
			}
		}
	}
}

func TestOversizedAndNewerAreRefused(t *testing.T) {
	oversized := encode(Record{Kind: Start})
	bigEndian.PutUint32(oversized[17:], MaxDataBytes+1)
	bigEndian.PutUint32(oversized[25:], crc32.Checksum(oversized[:25], castagnoli))
	for want, data := range map[string][]byte{"exceeds": oversized, "invalid": encode(beat.Record()),
		"newer release": encode(Record{Kind: Start, Data: []byte(`{"format":2}`)})} {
		if _, err := ReadHeader(bytes.NewReader(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzRecords(f *testing.F) {
	for _, r := range []Record{beat.Record(), message.Record(), Scheduled{message, beat.Time}.Record()} {
		f.Add(encode(r))
		f.Add(r.Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := Read(bytes.NewReader(data)); err == nil && !bytes.HasPrefix(data, encode(r)) {
			t.Errorf("got %+v", r)
		}
		if m, err := (Record{Kind: KindMessage, Data: data}).Message(); err == nil && !bytes.HasPrefix(data, m.Record().Data) {
			t.Errorf("got %+v", m)
		}
		if s, err := (Record{Kind: KindScheduled, Data: data}).Scheduled(); err == nil && !bytes.HasPrefix(data, s.Record().Data) {
			t.Errorf("got %+v", s)
		}
		if h, err := (Record{Kind: KindHeartbeat, Data: data}).Heartbeat(); err == nil && !bytes.HasPrefix(data, h.Record().Data) {
			t.Errorf("got %+v", h)
		}
	})
}
