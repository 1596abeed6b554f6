package refusal

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// scriptedConn is a client that has sent all its input.
type scriptedConn struct {
	net.Conn
	in  *bytes.Reader
	out bytes.Buffer
}

func (c *scriptedConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *scriptedConn) Write(b []byte) (int, error) { return c.out.Write(b) }
func (*scriptedConn) SetDeadline(time.Time) error   { return nil }

func answer(refuse func(net.Conn, string), input []byte) []byte {
	c := &scriptedConn{in: bytes.NewReader(input)}
	refuse(c, "the reason")
	return c.out.Bytes()
}

func amqpLogin(token int) []byte {
	login := amqp091.ConnectionStartOk{Mechanism: "PLAIN", Response: string(make([]byte, token))}
	header := amqp091.ProtocolHeader
	return new(amqp091.ConnectionOpen).AppendFrame(login.AppendFrame(header[:], 0), 0)
}

func TestLoginWithLargeTokenIsToldTheReason(t *testing.T) {
	const token, want = 32 << 10, "NOT_ALLOWED - the reason"
	if got := answer(AMQP, amqpLogin(token)); !bytes.Contains(got, []byte(want)) {
		t.Errorf("AMQP: got %q", got)
	}
	hello := native.Append(nil, &native.Hello{Mechanism: "PLAIN", Response: make([]byte, token)})
	if got := answer(Native, hello); !bytes.Contains(got, []byte(want)) {
		t.Errorf("native: got %q", got)
	}
}

// FuzzRejection checks that no input makes the answer large.
func FuzzRejection(f *testing.F) {
	f.Add(amqpLogin(10))
	f.Add([]byte("AMQP\x00\x00\x09\x01\x01\x00\x00\xff\xff\xff\xff"))
	f.Add(native.Append(nil, &native.Hello{}))
	f.Add([]byte("\x10\x0d\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, input []byte) {
		if n := max(len(answer(AMQP, input)), len(answer(Native, input)), len(answer(MQTT, input))); n > 1024 {
			t.Fatalf("the answer has %d bytes", n)
		}
	})
}
