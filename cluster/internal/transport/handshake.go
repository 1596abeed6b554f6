package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// Reasons for refusals that are part of a normal start, and need no action from an operator.
const (
	reasonStarting = "the accepting node is still starting"
	reasonJoining  = "the accepting node is still joining the cluster"
	reasonReplaced = "the accepting node has a new data directory, and replaces the dialed server"
)

// firstDialWait is how long a leader may take to dial a restarted node by its current server ID.
// Dials of a server that it has just replaced can arrive earlier.
const firstDialWait = time.Second

// serveConn performs the handshake of an inbound connection and passes it to its handler.
func (s *Streams) serveConn(raw net.Conn) {
	release := sync.OnceFunc(func() { <-s.handshakes })
	defer release()
	if !s.track(raw) {
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	var h hello
	c, tag, err := s.readHello(raw, &h)
	s.awaitingPreface.Remove(raw)
	refuse := func() { s.untrack(raw); _ = c.Close() }
	if err != nil {
		if errors.Is(err, errPreface) {
			s.invalidLog.Warn(s.opt.Logger, "refused an invalid connection to the Raft port",
				"remote", c.RemoteAddr(), "error", err)
		}
		refuse()
		return
	}
	kind, from := Kind(tag), h.From.Member()
	w := welcome{From: peer.ToWire(s.opt.Membership.Self()), Boot: s.opt.BootID}
	if successor := s.successorOf(from.ClusterID); successor != "" {
		s.answerFormerMember(c, kind, from, w, successor)
		refuse()
		return
	}
	handler, reason := s.admit(kind, from, h)
	if reason == "" {
		if w.Known, err = s.opt.Identity.ObserveBoot(from.Server, from.Boots, h.Boot); err != nil {
			reason = "the accepting node cannot write to its data directory"
		}
	}
	if reason != "" {
		s.logRefusal(c, from, reason)
		w.Reason = reason
		_ = writePreface(c, statusRefused, &w)
		refuse()
		return
	}
	s.recordHandshake(from, h.Boot, w.Known)
	w.From = peer.ToWire(s.opt.Membership.Self()) // includes the cluster ID if it was just adopted
	if err := writePreface(c, statusOK, &w); err != nil {
		refuse()
		return
	}
	_ = c.SetDeadline(time.Time{})
	release()
	if kind != KindRaft {
		defer s.untrack(raw)
		handler(from, c)
		return
	}
	s.mu.Lock()
	s.inbound[from.Server]++
	s.mu.Unlock()
	s.serveRaft(&progressConn{Conn: c, incoming: true, onClose: func() { s.untrack(raw); s.inboundClosed(from.Server) }})
}

// admit returns the handler for an inbound connection, or a nonempty reason to refuse it. The
// reason is logged on both nodes. The handler is nil for KindRaft.
func (s *Streams) admit(kind Kind, from peer.Member, h hello) (handler Handler, reason string) {
	if h.To != s.server && peer.NodeID(h.To) == peer.NodeID(s.server) {
		if s.replaces(h.To, from.ClusterID) {
			return nil, reasonReplaced
		}
		if time.Since(s.started) < firstDialWait {
			return nil, reasonStarting
		}
		return nil, fmt.Sprintf("the cluster knows this node by a different data directory (expected server %s, found "+
			"%s): start it with that directory, or with an empty one to rejoin as a new member", h.To, s.server)
	}
	if h.To != s.server {
		return nil, fmt.Sprintf("the dialing node expected server %s but reached %s", h.To, s.server)
	}
	if from.ClusterID == "" {
		return nil, "the dialing node belongs to no cluster yet"
	}
	previous, reason := s.checkAdoption(from.ClusterID)
	if reason != "" {
		return nil, reason
	}
	adopted, belongs, err := s.opt.Identity.ReplaceCluster(previous, from.ClusterID)
	if err != nil {
		return nil, "the accepting node cannot write to its data directory"
	}
	if !belongs {
		return nil, fmt.Sprintf("the dialing node belongs to cluster %s and the accepting node to cluster %s; clusters never merge",
			from.ClusterID, s.opt.Identity.Get().ClusterID)
	}
	if err := s.opt.Membership.CheckPeer(from); err != nil {
		return nil, err.Error()
	}
	if adopted {
		s.opt.Logger.Info("joined the cluster", "cluster", from.ClusterID, "through", from.NodeID)
		s.opt.Membership.Joined()
	}
	if kind == KindRaft {
		return nil, ""
	}
	s.mu.Lock()
	handler = s.handlers[kind]
	s.mu.Unlock()
	if handler == nil {
		// The application sets its handlers after the port has opened. Only a later release can know a
		// kind that this one does not.
		if kind >= firstAppKind && from.Commands <= s.opt.Membership.Self().Commands {
			return nil, reasonStarting
		}
		return nil, fmt.Sprintf("unsupported stream kind %d", kind)
	}
	if kind >= firstAppKind && !s.opt.Membership.IsMember(from.Server) {
		if s.startedEmpty && !s.opt.Membership.IsMember(s.server) {
			return nil, reasonJoining
		}
		return nil, "the dialing node is not a member of this cluster"
	}
	return handler, ""
}

// replaces reports whether this node is the successor of a server with the same node ID in the given
// cluster. Otherwise it was started with the wrong data directory.
func (s *Streams) replaces(server, cluster string) bool {
	s.mu.Lock()
	dialed := len(s.inbound) > 0 // the cluster also knows this node's own server ID
	s.mu.Unlock()
	return s.opt.Membership.IsEmpty() || cluster == s.opt.Identity.Get().ClusterID &&
		(s.startedEmpty || dialed || s.opt.Membership.IsMember(server))
}

// logRefusal logs a refused connection. It logs a repeated reason only once per refusalLogInterval,
// because refused nodes retry immediately.
func (s *Streams) logRefusal(c net.Conn, from peer.Member, reason string) {
	if reason == reasonStarting || reason == reasonJoining || reason == reasonReplaced {
		s.opt.Logger.Debug("refused a connection with another node", "peer", from.NodeID, "reason", reason)
		return
	}
	s.mu.Lock()
	quiet := time.Since(s.refusedAt) < refusalLogInterval && s.refusedReason == reason
	if !quiet {
		s.refusedAt, s.refusedReason = time.Now(), reason
	}
	s.mu.Unlock()
	if !quiet {
		s.opt.Logger.Warn("refused a connection with another node",
			"peer", from.NodeID, "remote", c.RemoteAddr(), "reason", reason)
	}
}

// Open dials a server once and performs the handshake. If the server rejects the handshake, the
// error wraps a *RefusedError.
func (s *Streams) Open(ctx context.Context, server string, kind Kind) (net.Conn, error) {
	m, ok := s.opt.Book.Lookup(server)
	if !ok || m.Raft == "" {
		return nil, fmt.Errorf("no known address for server %s", server)
	}
	self := s.opt.Membership.Self()
	if m.Gossip == self.Gossip {
		m.Gossip = "" // such as 127.0.1.1, which leads back to this node
	}
	g := connectEither(ctx, s.opt.Network, m, func(ctx context.Context, address string) greeted {
		return s.connect(ctx, address, server, kind, self)
	})
	if g.err != nil {
		return nil, g.err
	}
	c, w := g.conn, g.welcome
	known, err := s.opt.Identity.ObserveBoot(server, w.From.Boots, w.Boot)
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	s.recordHandshake(w.From.Member(), w.Boot, known)
	s.mu.Lock()
	s.announced[server] = self.Boots // the map stays bounded, because server is in the bounded address book
	s.mu.Unlock()
	if w.Known > s.opt.Identity.Get().Boots {
		s.opt.Membership.Outdated(w.Known, w.From.NodeID)
	}
	return c, nil
}

// connect dials one address of a server and performs the handshake.
func (s *Streams) connect(ctx context.Context, address, server string, kind Kind, self peer.Member) greeted {
	raw, err := s.opt.Network.Dial(ctx, address)
	if err != nil {
		return greeted{err: err}
	}
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	c, w, err := s.greet(raw, server, kind, self)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = c.Close()
		return greeted{welcome: w, err: fmt.Errorf("connect to %s at %s: %w", server, address, err)}
	}
	return greeted{conn: c, welcome: w}
}

// greet performs the handshakes of an outbound connection. It returns the connection to use from
// then on, which the caller must close even on error.
func (s *Streams) greet(raw net.Conn, server string, kind Kind, self peer.Member) (net.Conn, welcome, error) {
	if s.tls == nil || !s.tls.Dial {
		w, err := s.handshake(raw, server, kind, self)
		return raw, w, err
	}
	c, err := s.tls.dial(raw)
	if err != nil {
		s.logTLSError(raw, peer.NodeID(server), err)
		return raw, welcome{}, err
	}
	w, err := s.handshake(c, server, kind, self)
	if err != nil {
		s.logTLSError(raw, peer.NodeID(server), err)
	}
	return c, w, err
}

func (s *Streams) handshake(c net.Conn, server string, kind Kind, self peer.Member) (w welcome, err error) {
	if err := writePreface(c, byte(kind), &hello{From: peer.ToWire(self), To: server, Boot: s.opt.BootID}); err != nil {
		return w, err
	}
	status, err := readPreface(c, &w)
	if err != nil {
		return w, err
	}
	if err := s.checkSuperseded(server, w); err != nil {
		return w, err
	}
	if status != statusOK && w.Reason == reasonTLSRequired {
		s.logTLSProblem(c, peer.NodeID(server), w.Reason)
	}
	// After a change of addresses, another node may answer. That is no refusal by the server, so
	// Dial keeps retrying.
	if other := w.From.NodeID; status != statusOK && other != "" && other != peer.NodeID(server) {
		return w, fmt.Errorf("the address belongs to node %.63q", other)
	}
	if status != statusOK {
		return w, &RefusedError{Server: server, Reason: w.Reason}
	}
	if w.From.ClusterID != s.opt.Identity.Get().ClusterID {
		return w, &RefusedError{Server: server, Reason: "the accepting node belongs to cluster " + w.From.ClusterID}
	}
	// Do not return a RefusedError here, so that Dial keeps retrying and reaches the peer as soon
	// as it is upgraded.
	if err := s.opt.Membership.CheckPeer(w.From.Member()); err != nil {
		s.logRefusal(c, w.From.Member(), err.Error())
		return w, err
	}
	return w, c.SetDeadline(time.Time{})
}

// RefusedError reports that a peer rejected the handshake.
type RefusedError struct{ Server, Reason string }

func (e *RefusedError) Error() string { return e.Server + " refused: " + e.Reason }
