package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/connlimit"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	// MaxHandshakes bounds the inbound connections that have not completed the handshake.
	maxUnknown = 128
	// handshakeTimeout bounds one handshake.
	handshakeTimeout = 2 * time.Second
	// dialRetryWindow is how long Dial keeps retrying. After a dozen failed RPCs, Raft backs off
	// for up to 10 s. Retrying inside Dial avoids that, so a restarted server is reached at once.
	dialRetryWindow    = 30 * time.Second
	dialRetry          = 100 * time.Millisecond
	refusalLogInterval = 10 * time.Second // between log lines for the same reason
)

// Streams multiplexes all connections of the Raft port. It is Raft's StreamLayer for streams of
// KindRaft, and is safe for concurrent use.
type streams struct {
	invalidLog ratelog.Limiter // what is said of connections that are none of ours
	acceptLog  ratelog.Limiter // that connections cannot be accepted

	n               *Node
	listener        net.Listener
	handshakes      chan struct{}  // a slot for each connection before its preface is checked
	awaitingPreface *connlimit.Set // those before their preface
	gone            func(server string)
	renewed         chan struct{} // see Node.BootsRenewed

	mu        sync.Mutex // guards what follows
	conns     map[net.Conn]struct{}
	inbound   map[string]int // open raft connections by the server that dialled
	bootIDs   map[string][16]byte
	announced map[string]uint64 // the boot counter of this node that a server was last told of
	// The highest boot counter of a server's present process, whose boot id is in boots.
	counters map[string]uint64
	handlers map[StreamKind]func(peer.Member, net.Conn)
	stale    map[string]bool // servers that came with a boot counter lower than one known (rule 18)
	closed   bool
	// refusedAt and refusedReason are of the last refusal that was logged.
	refusedAt     time.Time
	refusedReason string
}

func newStreams(n *Node, l net.Listener) *streams {
	return &streams{n: n, listener: l, handshakes: make(chan struct{}, maxUnknown), awaitingPreface: connlimit.New(maxUnknown / 2), renewed: make(chan struct{}, 1),
		conns: map[net.Conn]struct{}{}, inbound: map[string]int{}, bootIDs: map[string][16]byte{}, announced: map[string]uint64{},
		counters: map[string]uint64{}, stale: map[string]bool{}, handlers: map[StreamKind]func(peer.Member, net.Conn){}}
}

// Serve accepts connections until the listener is closed.
func (s *streams) Serve() {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			if s.n.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			s.acceptLog.Warn(s.n.log, "failed to accept a connection on the Raft port", "error", err)
			select {
			case <-s.n.ctx.Done():
				return
			case <-time.After(50 * time.Millisecond):
				continue
			}
		}
		// Connections without a preface hold at most half of the slots, so the select below waits only for real handshakes.
		s.awaitingPreface.Add(c)
		select {
		case s.handshakes <- struct{}{}:
		case <-s.n.ctx.Done():
			_ = c.Close()
			return
		}
		if !s.n.spawn(func() { s.serveConn(c) }) {
			_ = c.Close()
		}
	}
}

// track registers a connection for Shutdown to close. It returns false after Shutdown.
func (s *streams) track(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.conns[c] = struct{}{}
	return true
}

func (s *streams) untrack(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// serveConn performs the handshake of an inbound connection and passes it to its handler.
func (s *streams) serveConn(c net.Conn) {
	release := sync.OnceFunc(func() { <-s.handshakes })
	defer release()
	if !s.track(c) {
		_ = c.Close()
		return
	}
	refuse := func() { s.untrack(c); _ = c.Close() }
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	var h hello
	tag, err := readPreface(c, &h)
	s.awaitingPreface.Remove(c)
	if err != nil {
		if errors.Is(err, errPreface) {
			s.invalidLog.Warn(s.n.log, "refused an invalid connection to the Raft port", "remote", c.RemoteAddr(), "error", err)
		}
		refuse()
		return
	}
	kind, from := StreamKind(tag), h.From.Member()
	w := welcome{From: peer.ToWire(s.n.self()), Boot: s.n.boot}
	handler, reason := s.admit(kind, from, h)
	if reason == "" {
		if w.Known, err = s.n.identity.ObserveBoot(from.Server, from.Boots, h.Boot); err != nil {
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
	w.From = peer.ToWire(s.n.self()) // includes the cluster ID if it was just adopted
	if err := writePreface(c, statusOK, &w); err != nil {
		refuse()
		return
	}
	_ = c.SetDeadline(time.Time{})
	release()
	if kind != streamRaft {
		defer s.untrack(c)
		handler(from, c)
		return
	}
	s.mu.Lock()
	s.inbound[from.Server]++
	s.mu.Unlock()
	s.n.transport.receive(&progressConn{Conn: c, incoming: true, onClose: func() { s.untrack(c); s.inboundClosed(from.Server) }})
}

// logRefusal logs a refused connection. It logs a repeated reason only once per refusalLogInterval,
// because refused nodes retry immediately.
func (s *streams) logRefusal(c net.Conn, from peer.Member, reason string) {
	s.mu.Lock()
	quiet := time.Since(s.refusedAt) < refusalLogInterval && s.refusedReason == reason
	if !quiet {
		s.refusedAt, s.refusedReason = time.Now(), reason
	}
	s.mu.Unlock()
	if !quiet {
		s.n.log.Warn("refused a connection with another node", "peer", from.NodeID, "remote", c.RemoteAddr(), "reason", reason)
	}
}

// admit returns the handler for an inbound connection, or a nonempty reason to refuse it. The
// reason is logged on both nodes. The handler is nil for KindRaft.
func (s *streams) admit(kind StreamKind, from peer.Member, h hello) (handler func(peer.Member, net.Conn), reason string) {
	n := s.n
	if h.To != n.server && peer.NodeID(h.To) == peer.NodeID(n.server) && !n.empty.Load() {
		return nil, fmt.Sprintf("the cluster knows this node by a different data directory (expected server %s, found "+
			"%s): start it with that directory, or with an empty one to rejoin as a new member", h.To, n.server)
	}
	if h.To != n.server {
		return nil, fmt.Sprintf("the dialing node expected server %s but reached %s", h.To, n.server)
	}
	if from.ClusterID == "" {
		return nil, "the dialing node belongs to no cluster yet"
	}
	adopted, belongs, err := n.identity.AdoptCluster(from.ClusterID)
	if err != nil {
		return nil, "the accepting node cannot write to its data directory"
	}
	if !belongs {
		return nil, fmt.Sprintf("the dialing node belongs to cluster %s and the accepting node to cluster %s; clusters never merge", from.ClusterID, n.ClusterID())
	}
	if err := n.checkPeerLevel(from); err != nil {
		return nil, err.Error()
	}
	if adopted {
		n.log.Info("joined the cluster", "cluster", from.ClusterID, "through", from.NodeID)
		n.wakeMembership()
	}
	if kind == streamRaft {
		return nil, ""
	}
	s.mu.Lock()
	handler = s.handlers[kind]
	s.mu.Unlock()
	if handler == nil {
		return nil, fmt.Sprintf("unsupported stream kind %d", kind)
	}
	if kind >= firstAppKind && !n.isMember(from.Server) {
		return nil, "the dialing node is not a member of this cluster"
	}
	return handler, ""
}

// recordHandshake records a peer's address, boot ID and boot counter. The peer is marked stale if
// its counter is below known, the highest counter seen for that server.
func (s *streams) recordHandshake(m peer.Member, boot [16]byte, known uint64) {
	s.n.book.Learn(m)
	s.mu.Lock()
	defer s.mu.Unlock()
	boots := m.Boots
	// Handshakes with the same process can be handled out of order, and a newer one may already have raised known without having been recorded here. Neither makes the peer stale.
	if s.bootIDs[m.Server] == boot {
		if boots = max(boots, s.counters[m.Server]); !s.stale[m.Server] {
			boots = max(boots, known)
		}
	} else {
		select {
		case s.renewed <- struct{}{}:
		default:
		}
	}
	if _, seen := s.bootIDs[m.Server]; !seen && len(s.bootIDs) >= peer.MaxServers {
		s.evictUnknownLocked()
	}
	s.bootIDs[m.Server], s.counters[m.Server] = boot, boots
	if stale := boots < known; stale != s.stale[m.Server] {
		s.stale[m.Server] = stale
		if stale {
			s.n.log.Error("peer restarted with an outdated data directory; ignoring its votes until it has caught up",
				"node", m.NodeID, "boots", boots, "known", known)
		}
	}
}

// evictUnknownLocked drops the records of servers that are no longer in the address book, which
// bounds their number. The caller holds mu.
func (s *streams) evictUnknownLocked() {
	for server := range s.bootIDs {
		if _, ok := s.n.book.Lookup(server); !ok {
			delete(s.bootIDs, server)
			delete(s.counters, server)
			delete(s.announced, server)
			delete(s.stale, server)
		}
	}
}

// HasAnnounced reports whether boots is the boot counter that this node last sent to server.
func (s *streams) HasAnnounced(server string, boots uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.announced[server] == boots
}

func (s *streams) IsStale(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stale[server]
}

func (s *streams) IsConnected(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inbound[server] > 0
}

// inboundClosed is called when an inbound Raft connection ends.
func (s *streams) inboundClosed(server string) {
	s.mu.Lock()
	s.inbound[server]--
	last := s.inbound[server] <= 0
	if last {
		delete(s.inbound, server)
	}
	s.mu.Unlock()
	if last {
		s.gone(server)
	}
}

// Open dials a server once and performs the handshake. If the server rejects the handshake, the
// error wraps a *RefusedError.
func (s *streams) Open(ctx context.Context, server string, kind StreamKind) (net.Conn, error) {
	m, ok := s.n.book.Lookup(server)
	if !ok || m.Raft == "" {
		return nil, fmt.Errorf("no known address for server %s", server)
	}
	c, err := s.n.config.Network.Dial(ctx, m.Raft)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	self := s.n.self()
	w, err := s.handshake(c, server, kind, self)
	if err == nil && !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		stop()
		_ = c.Close()
		return nil, fmt.Errorf("connect to %s at %s: %w", server, m.Raft, err)
	}
	known, err := s.n.identity.ObserveBoot(server, w.From.Boots, w.Boot)
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	s.recordHandshake(w.From.Member(), w.Boot, known)
	s.mu.Lock()
	s.announced[server] = self.Boots // bounded by the address book, which contains server
	s.mu.Unlock()
	if w.Known > s.n.identity.Get().Boots {
		s.n.quarantineOutdated(w.Known, w.From.NodeID)
	}
	return c, nil
}

func (s *streams) handshake(c net.Conn, server string, kind StreamKind, self peer.Member) (w welcome, err error) {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := writePreface(c, byte(kind), &hello{From: peer.ToWire(self), To: server, Boot: s.n.boot}); err != nil {
		return w, err
	}
	status, err := readPreface(c, &w)
	if err != nil {
		return w, err
	}
	if status != statusOK {
		return w, &RefusedError{Server: server, Reason: w.Reason}
	}
	if w.From.ClusterID != s.n.ClusterID() {
		return w, &RefusedError{Server: server, Reason: "the accepting node belongs to cluster " + w.From.ClusterID}
	}
	// Not a RefusedError: Dial keeps trying, and reaches the peer as soon as it is upgraded.
	if err := s.n.checkPeerLevel(w.From.Member()); err != nil {
		s.logRefusal(c, w.From.Member(), err.Error())
		return w, err
	}
	return w, c.SetDeadline(time.Time{})
}

// RefusedError reports that a peer rejected the handshake.
type RefusedError struct{ Server, Reason string }

func (e *RefusedError) Error() string { return e.Server + " refused: " + e.Reason }

// Accept blocks until the node closes. Raft's network transport calls it, but inbound connections
// are served by Transport.receive instead.
func (s *streams) Accept() (net.Conn, error) {
	<-s.n.ctx.Done()
	return nil, net.ErrClosed
}

// Close does nothing. Raft's network transport calls it, but the node calls Shutdown itself.
func (s *streams) Close() error { return nil }

type serverAddr string

func (serverAddr) Network() string  { return "warren" }
func (a serverAddr) String() string { return string(a) }

// Addr returns the server ID, which Raft uses as this node's address (rule 4).
func (s *streams) Addr() net.Addr { return serverAddr(s.n.server) }

// Dial opens a Raft stream to the server whose ID is address. It retries while a member is down, so
// that Raft does not count failures and back off.
func (s *streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	window, cancel := context.WithTimeout(s.n.ctx, dialRetryWindow)
	defer cancel()
	for {
		changed := s.n.book.Changed()
		ctx, cancel := context.WithTimeout(window, timeout)
		c, err := s.Open(ctx, string(address), streamRaft)
		cancel()
		if err == nil {
			if !s.track(c) {
				_ = c.Close()
				return nil, net.ErrClosed
			}
			return &progressConn{Conn: c, onClose: func() { s.untrack(c) }}, nil
		}
		var refused *RefusedError
		if errors.As(err, &refused) || !s.n.isMember(string(address)) {
			return nil, err
		}
		select {
		case <-window.Done():
			return nil, err
		case <-changed:
		case <-time.After(dialRetry):
		}
	}
}

// Probe returns nil if the server completes a handshake within ProbeTimeout, without retrying.
func (s *streams) Probe(server string) error {
	ctx, cancel := context.WithTimeout(s.n.ctx, s.n.config.Timing.Election)
	defer cancel()
	c, err := s.Open(ctx, server, streamRaft)
	if err != nil {
		return err
	}
	return c.Close()
}

// Shutdown closes the listener and all tracked connections.
func (s *streams) Shutdown() {
	_ = s.listener.Close()
	s.mu.Lock()
	s.closed = true
	conns := make([]net.Conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

// DialStream opens a stream of the given kind to the member with the given Raft server ID.
func (n *Node) DialStream(ctx context.Context, server string, kind StreamKind) (net.Conn, error) {
	return n.streams.Open(ctx, server, kind)
}

// BootsRenewed returns a channel that is signalled when Boots may contain a new boot ID.
func (n *Node) BootsRenewed() <-chan struct{} { return n.streams.renewed }

// Boots returns the boot IDs of this node and of every peer it has connected with since it started,
// by Raft server ID (rule 13).
func (n *Node) Boots() map[string][16]byte {
	n.streams.mu.Lock()
	defer n.streams.mu.Unlock()
	out := map[string][16]byte{n.server: n.boot}
	for s, b := range n.streams.bootIDs {
		out[s] = b
	}
	return out
}

// HandleStream sets the handler for inbound streams of the given kind. Only cluster members are
// admitted. The handler must close the connection.
func (n *Node) HandleStream(kind StreamKind, handler func(from Member, c net.Conn)) {
	n.streams.mu.Lock()
	defer n.streams.mu.Unlock()
	n.streams.handlers[kind] = func(from peer.Member, c net.Conn) { handler(exportMember(from), c) }
}
