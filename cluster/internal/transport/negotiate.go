package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
)

// tlsFirstByte is the first byte of a TLS connection. That of a plain one is prefaceMagic[0].
const tlsFirstByte = 0x16

// maxDrain limits what is read and discarded from a refused connection, in bytes.
const maxDrain = 64 << 10

var errRefusedTLS = errors.New("the nodes' TLS settings do not match")

// readHello reads the handshake message of an inbound connection, after a TLS handshake if the
// dialer starts one. It returns the connection to use from then on, which the caller must close
// even on error. A plain connection is returned unwrapped.
func (s *Streams) readHello(raw net.Conn, h *hello) (c net.Conn, tag byte, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return raw, 0, err
	}
	switch {
	case first[0] != tlsFirstByte:
		tag, err = readPreface(io.MultiReader(bytes.NewReader(first), raw), h)
		if err == nil && s.tls != nil && s.tls.Require {
			return raw, 0, s.refuseMode(raw, h.From.NodeID, reasonTLSRequired)
		}
		return raw, tag, err
	case s.tls == nil:
		return raw, 0, s.refuseMode(raw, "", reasonTLSOff)
	}
	if c, err = s.tls.accept(raw, first); err != nil {
		if s.logTLSError(raw, "", err) {
			drain(raw)
		}
		return raw, 0, err
	}
	tag, err = readPreface(c, h)
	return c, tag, err
}

// refuseMode tells an unauthenticated dialer why it is refused, and nothing about this node.
func (s *Streams) refuseMode(c net.Conn, nodeID, reason string) error {
	s.logTLSProblem(c, nodeID, reason)
	_ = writePreface(c, statusRefused, &welcome{Reason: reason})
	drain(c)
	return errRefusedTLS
}

// drain waits until the dialer closes or the deadline passes. Closing with unread data would reset
// the connection, and the dialer might never read why it was refused.
func drain(c net.Conn) {
	if half, ok := c.(halfCloser); ok {
		_ = half.CloseWrite()
	}
	_, _ = io.CopyN(io.Discard, c, maxDrain)
}

// logTLSError logs err and returns true if it concerns TLS, rather than a lost connection.
func (s *Streams) logTLSError(c net.Conn, nodeID string, err error) bool {
	reason := explainTLS(err, s.tls.Certificate())
	if s.tls.Mismatch != "" && strings.HasSuffix(reason, remedyCA) {
		reason = s.tls.Mismatch
	}
	if reason != "" {
		s.logTLSProblem(c, nodeID, reason)
	}
	return reason != ""
}

// logTLSProblem logs a connection that failed because of certificates or TLS modes. nodeID is ""
// if it is unknown.
func (s *Streams) logTLSProblem(c net.Conn, nodeID, reason string) {
	args := []any{"remote", c.RemoteAddr(), "reason", reason}
	if nodeID != "" {
		args = append(args, "peer", nodeID[:min(len(nodeID), maxLoggedID)])
	}
	s.tlsLog.Warn(s.opt.Logger, "cannot connect with another node securely", args...)
}

// maxLoggedID limits the bytes that are logged of a node ID that an unauthenticated dialer chose.
const maxLoggedID = 63
