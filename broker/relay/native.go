package relay

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/native"
)

// NativeRules says which native clients a follower forwards although they have not asked for it.
type NativeRules struct {
	// HiddenLeader returns the leader's server ID if no client can reach it, or else "".
	HiddenLeader func() string
	// NeedsOwnHost reports whether the leader would refuse a client of this node's host after a redirect,
	// because its login is valid only on the host that it has dialled.
	NeedsOwnHost func(*native.Hello) bool
}

// ServeNative accepts native clients until l is closed. It forwards the bytes of those that cannot
// use the leader directly: those that the rules select, and those that ask for it. It passes the other
// clients to serve, with those that other nodes forward. The native protocol's own heartbeats and
// redirects end a connection to a former leader.
//
// A stream begins with one byte, which names the kind of AMQP stream whose introduction follows.
func (s *Server) ServeNative(l net.Listener, serve func(net.Listener) error, rules NativeRules) {
	local := newStreamListener()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer local.Close()
	serving.Go(func() { _ = serve(local) })
	for _, kind := range []cluster.StreamKind{streamNative, streamNativeChunks} {
		s.node.HandleStream(kind, func(_ cluster.Member, c net.Conn) {
			if client, err := acceptNative(c, kind); err == nil {
				local.put(client)
			} else {
				_ = c.Close()
			}
		})
	}
	s.acceptor.Accept(l, func(c net.Conn) {
		hidden, tracker := rules.HiddenLeader(), s.acceptor
		if hidden == "" {
			tracker = s.requests
			if at := s.node.Leadership(); at.Local || at.Server == "" {
				local.put(c)
				return
			}
		}
		if !s.broker.Enter(1) {
			_ = c.Close()
			return
		}
		ctx, stop := context.WithCancel(context.Background())
		if !tracker.Track(c, stop) {
			stop()
			s.broker.Leave(1)
			return
		}
		go func() {
			defer tracker.Done(c)
			defer stop()
			unserved := s.relayNative(ctx, c, hidden, rules)
			s.broker.Leave(1)
			if unserved != nil { // this node then names the leader
				local.put(unserved)
			}
		}()
	})
}

// SetDrained ends and refuses the relays that native clients ask for, or allows them again. The
// sessions of those clients wait for them on the leader.
func (s *Server) SetDrained(drained bool) {
	s.drained.Store(drained)
	if drained {
		s.requests.Interrupt()
	}
}

// relayNative forwards a client to server or, if that is "", to the leader if the client needs that.
// It ends with ctx, and returns the connection if it has not forwarded it.
func (s *Server) relayNative(ctx context.Context, c net.Conn, server string, rules NativeRules) (unserved net.Conn) {
	began := time.Now()
	keep := context.AfterFunc(ctx, func() { _ = c.Close() })
	s.broker.Await(c)
	_ = c.SetDeadline(began.Add(handshakeTimeout))
	first, hello := readHello(c) // completes a TLS handshake
	_ = c.SetDeadline(time.Time{})
	s.broker.Greeted(c)
	keep()
	client := preface.Replay(c, first, time.Since(began))
	at := s.node.Leadership()
	asked := hello.Unreachable != "" && hello.Unreachable == at.Leader.Clients.Native && !s.drained.Load()
	needed := hello.Unreachable == "" && netio.IsOwnHost(c.RemoteAddr().String(), c.LocalAddr().String()) &&
		rules.NeedsOwnHost(&hello.Hello)
	if server == "" && !at.Local && (asked || needed) {
		server = at.Server
	}
	if server == "" || len(first) == 0 || !s.broker.Enter(1) {
		return client
	}
	defer s.broker.Leave(1)
	upstream, kind, err := s.dialNative(ctx, server, client)
	if err != nil {
		return client
	}
	forwardNative(ctx, client, upstream, kind)
	return nil
}

// readHello reads a client's first frame, if that is a hello, and returns all that it has read.
func readHello(c io.Reader) (read []byte, hello native.RelayHello) {
	var b bytes.Buffer
	if _, err := io.CopyN(&b, c, native.HeaderBytes); err != nil {
		return b.Bytes(), hello
	}
	t, size := native.Type(binary.BigEndian.Uint32(b.Bytes())), binary.BigEndian.Uint32(b.Bytes()[4:])
	if t != native.TypeHello || size > native.MinFrameMax {
		return b.Bytes(), hello
	}
	if _, err := io.CopyN(&b, c, int64(size)); err != nil || native.Decode(b.Bytes()[native.HeaderBytes:], &hello) != nil {
		return b.Bytes(), native.RelayHello{}
	}
	return b.Bytes(), hello
}

func acceptNative(c net.Conn, stream cluster.StreamKind) (net.Conn, error) {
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
	if stream == streamNativeChunks {
		return &chunkedConn{clientConn: client}, err
	}
	return client, err
}

// dialNative opens a stream to the leader, and introduces the client.
func (s *Server) dialNative(ctx context.Context, server string, client net.Conn) (net.Conn, cluster.StreamKind, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	select {
	case s.dials <- struct{}{}:
		defer func() { <-s.dials }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	upstream, stream, err := s.nativeStreams.dial(ctx, server)
	if err != nil {
		return nil, 0, err
	}
	kind := streamAMQP
	if netio.TLSOf(client) != nil {
		kind = streamAMQPCertificate
	}
	_ = upstream.SetDeadline(time.Now().Add(dialTimeout))
	if _, err = upstream.Write([]byte{byte(kind)}); err == nil {
		err = introduceClient(upstream, client, kind)
	}
	if err != nil {
		_ = upstream.Close()
		return nil, 0, err
	}
	_ = upstream.SetDeadline(time.Time{})
	return upstream, stream, nil
}

// forwardNative copies in both directions until a connection or ctx ends, and then closes both.
func forwardNative(ctx context.Context, client, upstream net.Conn, stream cluster.StreamKind) {
	closeBoth := func() {
		_ = upstream.Close() // first, so that the leader is not told that the client has closed
		_ = client.Close()
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	copying.Go(func() {
		if stream == streamNativeChunks {
			copyChunks(upstream, client)
			_ = upstream.SetDeadline(time.Now().Add(lingerTimeout)) // a reset could destroy the last chunk
		} else {
			_, _ = io.Copy(upstream, client)
			_ = upstream.Close()
		}
	})
	b := make([]byte, chunkBytes)
	for {
		n, err := upstream.Read(b)
		_ = client.SetWriteDeadline(time.Now().Add(writeTimeout))
		if _, failed := client.Write(b[:n]); failed != nil {
			_ = client.Close()
		}
		if err != nil {
			return
		}
	}
}
