package relay

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster"
)

// A relay stream starts with the client's address and the address that the client connected to,
// each as a length byte followed by text. On a stream of kind streamAMQPTLS, the client's TLS
// details follow, and on one of kind streamAMQPCertificate also those of its certificate. The
// leader replies with one status byte.
const maxAddress = 64 // maximum length in bytes of "[address%zone]:port"

const (
	statusServing    = 0
	statusNotServing = 1 // the node is not the leader, is not ready or is at its connection limit
	// statusServeLocally tells the follower to serve the client itself, as a resumable connection.
	// It is sent only at a feature level at which every member knows it.
	statusServeLocally = 2
)

var (
	errNotServing   = errors.New("the leader is not ready to serve clients")
	errServeLocally = errors.New("the leader has asked this node to serve the client itself")
)

// clientConn is a connection that reports the original client's addresses and TLS details.
type clientConn struct {
	net.Conn
	remote, local net.Addr
	tls           *netio.TLSInfo // nil for a plain-text client
}

// RemoteAddr returns the client's address.
func (p *clientConn) RemoteAddr() net.Addr { return p.remote }

// LocalAddr returns the address that the client connected to, which may belong to another node.
func (p *clientConn) LocalAddr() net.Addr { return p.local }

// CloseWrite shuts down the sending side of the connection.
func (p *clientConn) CloseWrite() error { return netio.CloseWrite(p.Conn) }

// TLSInfo describes the client's own connection, never the stream between the nodes.
func (p *clientConn) TLSInfo() *netio.TLSInfo { return p.tls }

type textAddr string

func (textAddr) Network() string  { return "relay" }
func (a textAddr) String() string { return string(a) }

// introduceClient sends the client's addresses to the leader, and the details that the kind of
// stream carries. It then waits for the leader's status.
func introduceClient(upstream, client net.Conn, kind cluster.StreamKind) error {
	var b []byte
	for _, a := range []net.Addr{client.RemoteAddr(), client.LocalAddr()} {
		text := a.String()
		if len(text) > maxAddress {
			return fmt.Errorf("address %.80q is longer than %d bytes", text, maxAddress)
		}
		b = append(b, byte(len(text)))
		b = append(b, text...)
	}
	if kind != streamAMQP {
		b = appendTLSInfo(b, netio.TLSOf(client))
	}
	if kind == streamAMQPCertificate {
		cert := &netio.TLSOf(client).Certificate
		b = appendTexts(b, cert.Subject, cert.Issuer, cert.Validity)
	}
	if _, err := upstream.Write(b); err != nil {
		return err
	}
	var status [1]byte
	if _, err := io.ReadFull(upstream, status[:]); err != nil {
		return err
	}
	switch status[0] {
	case statusServing:
		return nil
	case statusServeLocally:
		return errServeLocally
	}
	return errNotServing
}

// readIntroduction reads what introduceClient sent.
func readIntroduction(c net.Conn, kind cluster.StreamKind) (p *clientConn, err error) {
	p = &clientConn{Conn: c}
	for _, a := range []*net.Addr{&p.remote, &p.local} {
		text, err := readText(c, maxAddress)
		if err != nil {
			return nil, err
		}
		if address, err := netip.ParseAddrPort(text); err == nil {
			*a = net.TCPAddrFromAddrPort(address)
		} else { // not an IP address, as behind a proxy or on a simulated network
			*a = textAddr(text)
		}
	}
	if kind != streamAMQP {
		p.tls, err = readTLSInfo(c)
	}
	if kind == streamAMQPCertificate && err == nil {
		cert := &p.tls.Certificate
		err = readTexts(c, &cert.Subject, &cert.Issuer, &cert.Validity)
	}
	return p, err
}

// readText reads a length byte followed by that many bytes, of which there may be at most limit.
func readText(r io.Reader, limit int) (string, error) {
	var length [1]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return "", err
	}
	if int(length[0]) > limit {
		return "", fmt.Errorf("length %d exceeds %d bytes", length[0], limit)
	}
	text := make([]byte, length[0])
	_, err := io.ReadFull(r, text)
	return string(text), err
}

// serveRelayed serves a client connection that another node relays to this node.
func (s *Server) serveRelayed(from cluster.Member, c net.Conn, kind cluster.StreamKind) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(dialTimeout))
	p, err := readIntroduction(c, kind)
	if err != nil {
		s.log.Debug("failed to read client addresses from relay stream", "error", err)
		return
	}
	entered := s.broker.Enter(1)
	if entered {
		defer s.broker.Leave(1)
	}
	status := byte(statusServing)
	switch serving := entered && s.awaitServing(); {
	case s.resumable():
		status = statusServeLocally
	case !serving:
		status = statusNotServing
	}
	if _, err := c.Write([]byte{status}); err != nil || status != statusServing {
		return
	}
	_ = c.SetDeadline(time.Time{})
	s.addStream(from.Server, c)
	defer s.removeStream(from.Server, c)
	s.front.ServeConn(p)
}

// awaitServing reports whether this node serves clients. If the node has just been elected, it
// waits briefly for the broker to become ready.
func (s *Server) awaitServing() bool {
	if s.context.Err() != nil {
		return false
	}
	limit := time.NewTimer(dialTimeout / 2)
	defer limit.Stop()
	for {
		changed := s.broker.Changed()
		if s.broker.Where().Serving {
			return true
		}
		if !s.node.Leadership().Local {
			return false
		}
		select {
		case <-changed:
		case <-limit.C:
			return false
		case <-s.context.Done():
			return false
		}
	}
}
