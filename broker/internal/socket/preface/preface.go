// Package preface tells the protocols on an AMQP port apart by a client's first bytes.
package preface

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// Protocol is what a client has started to speak.
type Protocol uint8

// The protocols. An HTTP request that does not mention WebSocket is Unknown.
const (
	Unknown Protocol = iota
	AMQP091
	AMQP10
	WebSocket
)

// Limits on the rest of an HTTP request.
const (
	maxRequestBytes = 32 << 10
	requestTimeout  = 2 * time.Second
)

// Read reads enough to identify the protocol, and returns those bytes. The caller sets a read
// deadline, which Read may replace.
func Read(c net.Conn) (Protocol, []byte, error) {
	b := make([]byte, len(amqp091.ProtocolHeader))
	switch _, err := io.ReadFull(c, b); {
	case err != nil:
		return Unknown, nil, err
	case string(b) == string(amqp091.ProtocolHeader[:]), string(b) == "AMQP\x01\x01\x00\x09": // some clients send 0-9
		return AMQP091, b, nil
	case amqp10.IsHeader(b):
		return AMQP10, b, nil
	case !bytes.HasPrefix(b, []byte("GET ")):
		return Unknown, b, nil
	}
	const word = "websocket"
	_ = c.SetReadDeadline(time.Now().Add(requestTimeout))
	for part := make([]byte, 1024); ; {
		n, err := c.Read(part)
		b = append(b, part[:n]...)
		switch tail := bytes.ToLower(b[max(len(b)-n-len(word), 0):]); {
		case bytes.Contains(tail, []byte(word)):
			return WebSocket, b, nil
		case err != nil || len(b) > maxRequestBytes || bytes.Contains(tail, []byte("\r\n\r\n")):
			return Unknown, b, nil
		}
	}
}

// Replay returns a connection that yields the bytes that were read from c, and then continues with c.
// The time that has elapsed counts against the front end's handshake timeout.
func Replay(c net.Conn, read []byte, elapsed time.Duration) net.Conn {
	return &replayed{c, read, elapsed}
}

type replayed struct {
	net.Conn
	first   []byte
	elapsed time.Duration
}

func (r *replayed) Read(b []byte) (int, error) {
	if len(r.first) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.first)
	r.first = r.first[n:]
	return n, nil
}

func (r *replayed) Elapsed() time.Duration  { return r.elapsed }
func (r *replayed) CloseWrite() error       { return netio.CloseWrite(r.Conn) }
func (r *replayed) TLSInfo() *netio.TLSInfo { return netio.TLSOf(r.Conn) }

func (r *replayed) ForwardedFor(h http.Header) net.Addr { return netio.ForwardedFor(r.Conn, h) }
