package transport

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
)

// callerProtocol, followed by the dialer's node ID, is offered as an ALPN protocol. It only informs
// proxies: it is not authenticated, and the accepting node ignores it.
const callerProtocol = "warren-node/"

// ReadCaller reads the first handshake message of a connection, plain or TLS, and returns the
// dialer's node ID. It also returns all bytes that it consumed, even on error.
func ReadCaller(r io.Reader) (nodeID string, read []byte, err error) {
	var b bytes.Buffer
	r = io.TeeReader(r, &b)
	first := make([]byte, 1)
	if _, err := io.ReadFull(r, first); err != nil {
		return "", b.Bytes(), err
	}
	r = io.MultiReader(bytes.NewReader(first), r)
	if first[0] == tlsFirstByte {
		nodeID, err = readTLSCaller(r)
		return nodeID, b.Bytes(), err
	}
	var h hello
	_, err = readPreface(r, &h)
	return h.From.NodeID, b.Bytes(), err
}

// readTLSCaller lets crypto/tls parse a ClientHello, and abandons the handshake there.
func readTLSCaller(r io.Reader) (nodeID string, err error) {
	err = tls.Server(readOnlyConn{from: r}, &tls.Config{
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			for _, protocol := range hello.SupportedProtos {
				if id, ok := strings.CutPrefix(protocol, callerProtocol); ok {
					nodeID = id
				}
			}
			return nil, errPreface
		},
	}).Handshake()
	if nodeID != "" {
		return nodeID, nil
	}
	return "", err
}

// readOnlyConn provides the two methods that tls.Conn uses up to the ClientHello.
type readOnlyConn struct {
	net.Conn
	from io.Reader
}

func (c readOnlyConn) Read(b []byte) (int, error) { return c.from.Read(b) }
func (readOnlyConn) Write([]byte) (int, error)    { return 0, errors.ErrUnsupported }
