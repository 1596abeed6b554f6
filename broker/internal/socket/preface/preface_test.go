package preface

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// pieces yields its input in reads of a limited size.
type pieces struct {
	net.Conn
	input io.Reader
	size  int
}

func (p pieces) Read(b []byte) (int, error)      { return p.input.Read(b[:min(len(b), p.size)]) }
func (p pieces) SetReadDeadline(time.Time) error { return nil }

func FuzzRead(f *testing.F) {
	known := map[string]Protocol{
		"AMQP\x00\x00\x09\x01rest": AMQP091, "AMQP\x01\x01\x00\x09": AMQP091,
		"AMQP\x03\x01\x00\x00rest": AMQP10, "AMQP\x00\x01\x00\x00": AMQP10,
		"AMQP\x00\x02\x00\x00": Unknown, "AMQP": Unknown, "GET / HTTP/1.1\r\n\r\n": Unknown,
		"GET / HTTP/1.1\r\nUpgrade: WebSocket\r\n\r\n":                 WebSocket,
		"GET /" + strings.Repeat("x", 2*maxRequestBytes) + "websocket": Unknown,
	}
	for input := range known {
		f.Add(input, uint16(0))
		f.Add(input, uint16(2000))
	}
	f.Fuzz(func(t *testing.T, input string, size uint16) {
		c := pieces{input: strings.NewReader(input), size: int(size) + 1}
		got, read, err := Read(c)
		if want, ok := known[input]; ok && got != want || (err != nil) != (len(input) < 8) || len(read) > maxRequestBytes+1024 {
			t.Fatalf("got protocol %d and %v after %d bytes", got, err, len(read))
		}
		if all, _ := io.ReadAll(Replay(c, read, 0)); err == nil && string(all) != input {
			t.Fatalf("replayed %q", all)
		}
	})
}
