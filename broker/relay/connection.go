package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/broker/internal/socket/refusal"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxLeaders is the maximum number of successive leaders to which the relay forwards one client.
// The relay tries the next leader if the current one is lost before it responds.
const maxLeaders = 5

// leaderChanged is the close reason sent to a client whose leader has been replaced.
const leaderChanged = "the leader of the cluster has changed; connect again"

// connection is a client connection that this node could not serve when it accepted it. Its run
// method reads the protocol header and connects to the leader, and then one goroutine copies data
// in each direction. Only the goroutine that reads from the leader writes to the client.
type connection struct {
	server *Server
	client net.Conn

	mu           sync.Mutex
	upstream     net.Conn    // stream to the leader; guarded by mu
	leader       string      // the leader's Raft server ID; guarded by mu
	node         string      // the leader's node ID; guarded by mu
	term         uint64      // the leader's term; guarded by mu
	grace        *time.Timer // closes the stream to the old leader shortly after a leader change; guarded by mu
	reason       string      // why the relay gave up on the leader, to be sent to the client; guarded by mu
	clientClosed bool        // the client has closed its side; guarded by mu
	sockets      int         // sockets counted against the broker's limit; accessed only by the goroutine that calls run
}

// run serves the client until it disconnects.
func (r *connection) run() {
	defer r.client.Close()
	s := r.server
	defer s.broker.Greeted(r.client)
	stop := context.AfterFunc(s.context, func() { _ = r.client.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	_ = r.client.SetReadDeadline(time.Now().Add(handshakeTimeout))
	if s.context.Err() != nil {
		return
	}
	protocol, header, err := preface.Read(r.client)
	if err != nil {
		return
	}
	if protocol == preface.Unknown {
		_, _ = r.client.Write(amqp091.ProtocolHeader[:])
		return
	}
	if !stop() { // from here on, connectToLeader and forward detect a shutdown
		return
	}
	_ = r.client.SetReadDeadline(time.Time{})
	for range maxLeaders {
		upstream, serve, err := r.connectToLeader(s.context)
		if upstream != nil && protocol != preface.AMQP091 { // only AMQP 0-9-1 is relayed
			_ = upstream.Close()
			err = errors.New(refusal.NotUpgraded)
		}
		if err != nil {
			refusal.AMQPAfterHeader(s.context, r.client, protocol, amqp091.ConnectionForced, err.Error())
			return
		}
		if serve != nil {
			s.broker.Greeted(r.client)
			s.broker.Leave(1)
			r.sockets--
			serve(preface.Replay(r.client, header, 0))
			return
		}
		if lost := r.forward(upstream, header); !lost {
			return
		}
	}
	refusal.AMQPAfterHeader(s.context, r.client, protocol, amqp091.ConnectionForced, "the leader keeps changing; connect again")
}

// connectToLeader waits for a leader and connects to it. If this node is to serve the client
// itself, it returns the function that does so instead of a stream.
func (r *connection) connectToLeader(ctx context.Context) (upstream net.Conn, serve func(net.Conn), err error) {
	s := r.server
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var failed error
	for {
		changed := s.broker.Changed()
		if serve := s.localFront(); serve != nil {
			return nil, serve, nil
		}
		if at := s.node.Leadership(); at.Server != "" && !at.Local {
			c, err := r.dial(ctx, at)
			if err == nil {
				return c, nil, nil
			}
			if errors.Is(err, errServeLocally) && s.resuming != nil {
				return nil, s.resuming.ServeResumable, nil
			}
			failed = fmt.Errorf("the leader, node '%s', is unreachable from this node", at.Leader.NodeID)
			s.log.Debug("failed to relay client to the leader", "leader", at.Leader.NodeID, "error", err)
		} else {
			failed = fmt.Errorf("the cluster has no leader; a majority of the nodes must be up")
		}
		retry := time.NewTimer(dialRetry)
		select {
		case <-changed:
		case <-retry.C:
		case <-ctx.Done():
			retry.Stop()
			if s.context.Err() != nil {
				failed = fmt.Errorf("this node is shutting down; connect to another one")
			}
			return nil, nil, failed
		}
		retry.Stop()
	}
}

// dial makes one attempt to connect to the leader and waits until the leader accepts the client.
func (r *connection) dial(ctx context.Context, at cluster.Leadership) (net.Conn, error) {
	c, kind, err := r.server.openStream(ctx, at.Server, netio.TLSOf(r.client))
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(dialTimeout))
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	err = introduceClient(c, r.client, kind)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	_ = c.SetDeadline(time.Time{})
	r.mu.Lock()
	r.upstream, r.leader, r.node, r.term = c, at.Server, at.Leader.NodeID, at.Term
	r.mu.Unlock()
	return c, nil
}

// openStream opens a stream to the leader, of the kind that carries the most of a client's TLS
// details. secure is nil for a plain-text client. At most maxDials calls dial concurrently.
func (s *Server) openStream(ctx context.Context, server string,
	secure *netio.TLSInfo) (net.Conn, cluster.StreamKind, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	select {
	case s.dials <- struct{}{}:
		defer func() { <-s.dials }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	if secure == nil {
		c, err := s.node.DialStream(ctx, server, streamAMQP)
		return c, streamAMQP, err
	}
	if secure.Certificate != (netio.CertificateInfo{}) {
		c, kind, err := s.certStreams.dial(ctx, server)
		if _, refused := errors.AsType[*cluster.RefusedError](err); !refused {
			return c, kind, err
		}
	}
	return s.tlsStreams.dial(ctx, server)
}

// observe checks whether the leader that serves this connection is still the current leader. After
// a change, the old leader has a grace period (leaderGrace) to close the connection itself before
// the relay does.
func (r *connection) observe(at cluster.Leadership) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.upstream == nil {
		return
	}
	// The term is not compared, because it may have changed during the dial. A leader that is elected
	// again closes the connections of its earlier term itself (rule 1).
	same := at.Server == r.leader
	switch {
	case same && r.grace != nil && r.grace.Stop():
		r.grace = nil
	case !same && r.grace == nil:
		upstream := r.upstream
		r.grace = time.AfterFunc(leaderGrace, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.upstream == upstream { // otherwise the client has left or moved to another leader
				r.abandonLocked(leaderChanged)
			}
		})
	}
}

// abandon closes the stream to the leader, which makes the relay close the client's connection with
// the given reason.
func (r *connection) abandon(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandonLocked(reason)
}

// abandonLocked closes the stream to the leader and records the close reason for the client. The
// caller must hold r.mu.
func (r *connection) abandonLocked(reason string) {
	if r.reason == "" {
		r.reason = reason
	}
	if r.upstream != nil {
		_ = r.upstream.Close()
	}
}

// forward copies data in both directions until both are finished. It returns true if the leader was
// lost before it sent anything, in which case the client can be relayed to the next leader.
func (r *connection) forward(upstream net.Conn, header []byte) (lost bool) {
	defer func() {
		_ = upstream.Close()
		r.mu.Lock()
		if r.upstream = nil; r.grace != nil {
			r.grace.Stop()
			r.grace = nil
		}
		if lost && r.reason == leaderChanged { // this reason does not apply to the next leader
			r.reason = ""
		}
		r.mu.Unlock()
	}()
	r.mu.Lock()
	if r.reason != "" { // the relay gave up on this connection while it was dialling the leader
		_ = upstream.Close()
	}
	r.mu.Unlock()
	r.observe(r.server.node.Leadership())
	if _, err := upstream.Write(header); err != nil {
		return true
	}
	up := make(chan uint64, 1)
	go func() { up <- r.copyToLeader(upstream) }()
	f := r.copyToClient(upstream)
	_ = upstream.Close()
	reason := r.closeReason(f)
	if reason != "" && !f.started {
		_ = r.client.SetReadDeadline(time.Unix(1, 0))
		if sent := <-up; sent > 0 || r.server.context.Err() != nil {
			return false
		}
		_ = r.client.SetReadDeadline(time.Time{})
		return true
	}
	r.server.broker.Greeted(r.client)
	if reason != "" && f.atBoundary() {
		_ = r.client.SetWriteDeadline(time.Now().Add(lingerTimeout))
		_, _ = r.client.Write(refusal.AMQPClose(amqp091.ConnectionForced, reason))
	}
	// Give the client time to read. Closing immediately could reset the connection and destroy the
	// last frames written.
	_ = netio.CloseWrite(r.client)
	_ = r.client.SetReadDeadline(time.Now().Add(lingerTimeout))
	<-up
	return false
}

// copyToLeader copies from the client to the leader until the client's side ends, and returns the
// number of bytes read. Writes have no timeout, because the leader applies backpressure by not
// reading. If the leader is lost, the client's remaining input is discarded.
func (r *connection) copyToLeader(upstream net.Conn) (sent uint64) {
	b := newBuffer(r.client)
	defer b.release()
	for {
		data, err := b.read()
		sent += uint64(len(data))
		if len(data) > 0 {
			_, _ = upstream.Write(data)
			b.drop(len(data))
		}
		if err != nil {
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				r.mu.Lock()
				r.clientClosed = true
				r.mu.Unlock()
			}
			_ = upstream.SetReadDeadline(time.Now().Add(lingerTimeout))
			_ = netio.CloseWrite(upstream)
			return sent
		}
	}
}

// copyToClient copies from the leader to the client until either side fails or closes.
func (r *connection) copyToClient(upstream net.Conn) (f frameTracker) {
	b := newBuffer(upstream)
	defer b.release()
	for {
		data, err := b.read()
		first := !f.started
		if whole := f.advance(data, busyBuffer); whole > 0 {
			if first {
				r.server.broker.Greeted(r.client)
			}
			_ = r.client.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := r.client.Write(data[:whole]); err != nil {
				r.mu.Lock()
				r.clientClosed = true
				r.mu.Unlock()
				return f
			}
			b.drop(whole)
		}
		if err != nil {
			return f
		}
	}
}

// closeReason returns the reason for which the relay must send connection.close itself, or "" if
// the client or the leader ended the connection deliberately. A leader that closes the stream
// without connection.close may have rejected a login or may have crashed; dialling it again tells
// the two apart.
func (r *connection) closeReason(f frameTracker) string {
	r.mu.Lock()
	reason, clientClosed, server, node, term := r.reason, r.clientClosed, r.leader, r.node, r.term
	r.mu.Unlock()
	if clientClosed || f.closed {
		return ""
	}
	if reason != "" {
		return reason
	}
	if at := r.server.node.Leadership(); at.Server != server || at.Term != term {
		return leaderChanged
	}
	c, _, err := r.server.openStream(r.server.context, server, nil)
	if err != nil {
		return fmt.Sprintf("the connection to the leader, node '%s', was lost; connect again", node)
	}
	_ = c.Close()
	return ""
}
