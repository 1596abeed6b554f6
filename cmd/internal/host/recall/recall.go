// Package recall lets the members of a cluster start a node that rabbitmqctl stop_app has stopped, for as
// long as they need its vote to remove a member.
//
// RabbitMQ's steps for removing a node stop it first, which can end the majority. The stopped node's
// process therefore listens on the gossip port, with the cluster's mutual TLS. A caller sends one byte.
// The process opens its node, answers with the node's ID and a newline, and stops the node again when the
// connection closes. A connection without that byte only shows that the node is stopped.
package recall

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/connlimit"
)

const (
	protocol         = "warren-recall/1"
	handshakeTimeout = 5 * time.Second
	maxHandshakes    = 32
	maxIDBytes       = 512
)

// tlsConfig authenticates a peer by its CA alone, as the Raft port does.
func tlsConfig(credentials cluster.TLS) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{*credentials.Certificate()}, ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol != protocol {
				return errors.New("the peer speaks another protocol")
			}
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: credentials.Roots()})
			return err
		}}
}

// A Call is a member's request that the node runs.
type Call struct{ conn net.Conn }

// From returns the caller's address.
func (c Call) From() string { return c.conn.RemoteAddr().String() }

// Answer tells the caller that the node runs, and returns when the caller has finished or ctx ends.
func (c Call) Answer(ctx context.Context, nodeID string) {
	defer context.AfterFunc(ctx, c.Close)()
	if _, err := io.WriteString(c.conn, nodeID+"\n"); err == nil {
		_, _ = c.conn.Read(make([]byte, 1))
	}
}

// Close ends the call.
func (c Call) Close() { _ = c.conn.Close() }

// Listen passes the members' calls to a channel until stop is called. The receiver closes each call.
func Listen(address string, credentials cluster.TLS, calls chan<- Call) (stop func(), err error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	config, pending := tlsConfig(credentials), connlimit.New(maxHandshakes)
	serve := func(raw net.Conn) {
		conn := tls.Server(raw, config)
		_ = raw.SetDeadline(time.Now().Add(handshakeTimeout)) // fails only on a closed connection
		err := conn.HandshakeContext(ctx)
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		pending.Remove(raw)
		if err == nil && raw.SetDeadline(time.Time{}) == nil {
			select {
			case calls <- Call{conn}:
				return
			case <-ctx.Done():
			}
		}
		_ = raw.Close()
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			} else if !credentials.Admits(raw.RemoteAddr()) {
				_ = raw.Close()
				continue
			}
			pending.Add(raw)
			serving.Go(func() { serve(raw) })
		}
	})
	return func() {
		cancel()
		_ = listener.Close()
		serving.Wait()
	}, nil
}

func dial(ctx context.Context, address string, credentials cluster.TLS) (net.Conn, error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: handshakeTimeout}, Config: tlsConfig(credentials)}
	return dialer.DialContext(ctx, "tcp", address)
}

// IsStopped reports whether the process of a stopped member listens at a gossip address.
func IsStopped(ctx context.Context, address string, credentials cluster.TLS) bool {
	conn, err := dial(ctx, address, credentials)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// Start makes the stopped member at a gossip address run until ctx ends, and returns its node ID.
func Start(ctx context.Context, address string, credentials cluster.TLS) (nodeID string, err error) {
	conn, err := dial(ctx, address, credentials)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := conn.Write([]byte{1}); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxIDBytes)).ReadString('\n')
	return strings.TrimSuffix(line, "\n"), err
}
