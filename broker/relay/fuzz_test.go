package relay

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/refusal"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// FuzzBoundaries splits a stream at arbitrary points. The forwarded bytes must be unchanged, and
// atBoundary must be true only at the end of a frame.
func FuzzBoundaries(f *testing.F) {
	stream := append(frame(3, []byte("body")), refusal.AMQPClose(amqp091.ConnectionForced, "gone")...)
	f.Add(stream, uint8(3), uint8(40))
	f.Add(append(frame(3, make([]byte, 100)), frame(8, nil)...), uint8(7), uint8(60))
	f.Add([]byte("AMQP\x00\x00\x09\x01"), uint8(2), uint8(30))
	f.Fuzz(func(t *testing.T, stream []byte, step, small uint8) {
		limit := int(small) + frameOverhead
		var cut frameTracker
		var got, held []byte
		for rest := stream; len(rest) > 0; {
			n := min(len(rest), max(int(step), 1), limit-len(held))
			held, rest = append(held, rest[:n]...), rest[n:]
			whole := cut.advance(held, limit)
			got = append(got, held[:whole]...)
			held = append([]byte(nil), held[whole:]...)
			if len(held) >= limit {
				t.Fatalf("%d bytes are held, the limit is %d", len(held), limit)
			}
			if cut.atBoundary() && !endsAtBoundary(got) {
				t.Fatalf("%x does not end at a frame boundary", got)
			}
		}
		if !bytes.Equal(append(got, held...), stream) {
			t.Fatal("the stream was changed")
		}
	})
}

// endsAtBoundary reports whether b consists of complete frames.
func endsAtBoundary(b []byte) bool {
	for len(b) >= frameHeaderSize {
		total := uint64(binary.BigEndian.Uint32(b[3:])) + frameOverhead
		if total > uint64(len(b)) {
			return false
		}
		b = b[total:]
	}
	return len(b) == 0
}

func FuzzReadIntroduction(f *testing.F) {
	f.Add([]byte("\x0e127.0.0.1:5672\x0a[::1]:5672"), uint8(0))
	f.Add([]byte("\x01a\x01b\x07TLS 1.3\x00\x05alice"), uint8(1))
	f.Add([]byte("\x01a\x01b\x07TLS 1.3\x00\x01a\x04CN=a\x05CN=ca\x00"), uint8(2))
	f.Add([]byte("\x41"), uint8(0))
	f.Fuzz(func(t *testing.T, b []byte, details uint8) {
		kind := []cluster.StreamKind{streamAMQP, streamAMQPTLS, streamAMQPCertificate}[details%3]
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			_, _ = far.Write(b)
			_ = far.Close()
		}()
		if p, err := readIntroduction(near, kind); err == nil &&
			((p.tls != nil) != (kind != streamAMQP) || len(p.RemoteAddr().String()) > 2*maxAddress || p.LocalAddr() == nil) {
			t.Fatalf("%v", p.RemoteAddr())
		}
	})
}
