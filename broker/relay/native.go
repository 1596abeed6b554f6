package relay

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster"
)

// ServeNative accepts native clients until l is closed. While leader returns a server ID, it forwards
// their bytes to that node. It passes the other clients to serve, with those that other nodes forward.
// The native protocol's own heartbeats and redirects end a connection to a former leader.
//
// A stream begins with one byte, which names the kind of AMQP stream whose introduction follows.
func (s *Server) ServeNative(l net.Listener, serve func(net.Listener) error, leader func() string) {
	local := newStreamListener()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer local.Close()
	serving.Go(func() { _ = serve(local) })
	s.node.HandleStream(streamNative, func(_ cluster.Member, c net.Conn) {
		if client, err := acceptNative(c); err == nil {
			local.put(client)
		} else {
			_ = c.Close()
		}
	})
	s.acceptor.Accept(l, func(c net.Conn) {
		switch server := leader(); {
		case server == "":
			local.put(c)
		case !s.broker.Enter(2):
			_ = c.Close()
		case !s.acceptor.Track(c, func() { _ = c.Close() }):
			s.broker.Leave(2)
		default:
			go func() {
				defer s.acceptor.Done(c)
				defer s.broker.Leave(2)
				if upstream, err := s.dialNative(server); err == nil {
					forwardNative(c, upstream)
				} else { // this node then names the leader
					local.put(c)
				}
			}()
		}
	})
}

func acceptNative(c net.Conn) (net.Conn, error) {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	var kind [1]byte
	if _, err := io.ReadFull(c, kind[:]); err != nil {
		return nil, err
	}
	client, err := readIntroduction(c, cluster.StreamKind(kind[0]))
	if err == nil {
		_, err = c.Write([]byte{statusServing})
	}
	_ = c.SetDeadline(time.Time{})
	return client, err
}

func (s *Server) dialNative(server string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.context, dialTimeout)
	defer cancel()
	select {
	case s.dials <- struct{}{}:
		defer func() { <-s.dials }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return s.node.DialStream(ctx, server, streamNative)
}

// forwardNative copies in both directions, and closes both connections when either has ended.
func forwardNative(client, upstream net.Conn) {
	var copying sync.WaitGroup
	defer copying.Wait()
	defer client.Close()
	defer upstream.Close()
	_ = client.SetDeadline(time.Now().Add(handshakeTimeout))
	var first [1]byte
	if _, err := io.ReadFull(client, first[:]); err != nil { // completes a TLS handshake
		return
	}
	kind := streamAMQP
	if netio.TLSOf(client) != nil {
		kind = streamAMQPCertificate
	}
	_ = upstream.SetDeadline(time.Now().Add(dialTimeout))
	if _, err := upstream.Write([]byte{byte(kind)}); err != nil || introduceClient(upstream, client, kind) != nil {
		return
	}
	_, _ = client.SetDeadline(time.Time{}), upstream.SetDeadline(time.Time{})
	copying.Go(func() {
		_, _ = io.Copy(upstream, io.MultiReader(bytes.NewReader(first[:]), client))
		_ = upstream.Close()
	})
	_, _ = io.Copy(client, upstream)
}
