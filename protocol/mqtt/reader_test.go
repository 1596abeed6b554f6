package mqtt

import (
	"bytes"
	"io"
	"os"
	"reflect"
	"slices"
	"testing"
	"testing/iotest"
)

func publishOf(size int) []byte {
	return Append(nil, V5, &Packet{Type: Publish, ID: 1, Message: Message{Topic: "a/b", QoS: 1,
		Properties: none.WithUser("a", "b"), Payload: bytes.Repeat([]byte("x"), size)}})
}

func TestRefusedConnectSetsTheVersion(t *testing.T) {
	for _, input := range []string{"10 08 0004'MQTT' 05 01", "10 ffffff7f 0004'MQTT' 05"} {
		if r := readerOf(0, bytes.NewReader(wire(input))); reasonOf(r.Next(new(Packet))) == Success || r.Version != V5 {
			t.Errorf("%s: version %d", input, r.Version)
		}
	}
}

// interrupted fails every other read, and otherwise returns one byte.
type interrupted struct {
	io.Reader
	fail bool
}

func (i *interrupted) Read(b []byte) (int, error) {
	if i.fail = !i.fail; i.fail {
		return 0, os.ErrDeadlineExceeded
	}
	return i.Reader.Read(b[:1])
}

func TestReaderSkipsPayloadsAndSurvivesDeadlines(t *testing.T) {
	r := readerOf(V5, &interrupted{Reader: bytes.NewReader(slices.Concat(publishOf(1000), publishOf(1001), publishOf(1)))})
	r.MaxBuffered = 1000
	var got []int
	for p, err := new(Packet), error(nil); err != io.EOF; {
		if err = r.Next(p); err == nil {
			got = append(got, len(p.Payload), p.Pending)
		} else if err != io.EOF && err != os.ErrDeadlineExceeded {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, []int{1000, 0, 0, 1001, 1, 0}) {
		t.Errorf("buffered and pending bytes: %v", got)
	}
}

func TestOnlyAPayloadMayExceedMaxBuffered(t *testing.T) {
	for input, want := range map[string]Reason{"82 09": PacketTooLarge, "30 7f 0001't' 05": PacketTooLarge,
		"30 7f 0001't' 7f": MalformedPacket, "30 09 0008'1234567'": MalformedPacket} {
		r := readerOf(V5, bytes.NewReader(wire(input)))
		if r.MaxBuffered = 8; reasonOf(r.Next(new(Packet))) != want {
			t.Errorf("%s is not refused with 0x%x", input, want)
		}
	}
}

func TestBufferFollowsArrivals(t *testing.T) {
	var source bytes.Buffer
	r, large, p := readerOf(V5, &source), publishOf(1<<20), new(Packet)
	for _, step := range []struct {
		arrives         []byte
		err             error
		buffered, space int
	}{{large[:9], io.ErrUnexpectedEOF, 9, idleBuffer}, {large[9:], nil, 0, 2 << 20}, {nil, io.EOF, 0, idleBuffer}} {
		source.Write(step.arrives)
		if err := r.Next(p); err != step.err || r.Buffered() != step.buffered || len(*r.in.space) != step.space {
			t.Errorf("after %d more bytes: %v, with %d of %d bytes in use", len(step.arrives), err, r.Buffered(), len(*r.in.space))
		}
	}
	if p.Payload != nil {
		t.Error("the packet keeps the large buffer in memory")
	}
}

func BenchmarkNext(b *testing.B) {
	batch, source := bytes.Repeat(publishOf(100), 100), new(bytes.Reader)
	r, p := readerOf(V5, source), new(Packet)
	for b.Loop() {
		if r.Next(p) != nil {
			source.Reset(batch)
		}
	}
}

// An accepted packet survives encoding, and does not depend on how its bytes arrive.
func FuzzReader(f *testing.F) {
	for _, s := range samples {
		f.Add(byte(s.v), byte(32), bytes.Repeat(wire(s.wire), 5))
	}
	for _, c := range inputs {
		f.Add(byte(c.v), byte(0), wire(c.wire))
	}
	f.Fuzz(func(t *testing.T, version, maxBuffered byte, input []byte) {
		v := []Version{0, V5, V5, V31, V311, V5}[version%6]
		whole, pieces := readerOf(v, bytes.NewReader(input)), readerOf(v, iotest.OneByteReader(bytes.NewReader(input)))
		pieces.MaxBuffered = int(maxBuffered)
		for {
			var p, q Packet
			err, other := whole.Next(&p), pieces.Next(&q)
			if other == nil && q.Pending > 0 {
				q.Pending = 0
				q.Payload, other = io.ReadAll(pieces)
			}
			if err != nil && other != nil || reasonOf(other) == PacketTooLarge {
				return
			}
			if err != nil || other != nil || !reflect.DeepEqual(p, q) {
				t.Fatalf("whole: %+v, %v; in pieces: %+v, %v", p, err, q, other)
			}
			b := Append(nil, whole.Version, &p)
			if err := readerOf(whole.Version, bytes.NewReader(b)).Next(&q); err != nil || !reflect.DeepEqual(p, q) {
				t.Fatalf("%+v became %+v, %v", p, q, err)
			}
		}
	})
}
