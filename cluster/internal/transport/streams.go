package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/connlimit"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	// refusalRecheckDelay is the pause between the two dials that check whether a peer's process
	// has exited.
	refusalRecheckDelay = 5 * time.Millisecond
	// MaxHandshakes bounds the inbound connections that have not completed the handshake.
	MaxHandshakes = 128
	// handshakeTimeout bounds one handshake, including that of TLS.
	handshakeTimeout = 2 * time.Second
	// dialRetryWindow is how long Dial keeps retrying. After a dozen failed RPCs, Raft backs off
	// for up to 10 s. Retrying inside Dial avoids that, so a restarted server is reached at once.
	dialRetryWindow    = 30 * time.Second
	dialRetryDelay     = 100 * time.Millisecond
	refusalLogInterval = 10 * time.Second // minimum time between logs of refusals with the same reason
)

// Network opens the connections of the Raft port.
type Network interface {
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Membership tells the transport about the node's place in the cluster, and receives the
// transport's events. The methods are called concurrently, with no transport lock held.
type Membership interface {
	// Self returns this node as it is advertised to its peers.
	Self() peer.Member
	// IsEmpty reports whether this node has no Raft state yet.
	IsEmpty() bool
	// IsMember reports whether a server is in Raft's latest configuration, or is the leader. A node
	// that is behind may not have the entry that added the leader.
	IsMember(server string) bool
	// VoterCount returns the number of voters in Raft's latest configuration.
	VoterCount() int
	// CheckPeer returns an error if the node must not talk to the peer.
	CheckPeer(peer.Member) error

	// Joined is called when this node has adopted the cluster ID of a dialing node.
	Joined()
	// Outdated is called when the peer seenBy knows a higher boot counter for this node, which
	// means that this node runs on an old copy of its data directory.
	Outdated(known uint64, seenBy string)
	// Disconnected is called when the last inbound Raft connection from a server ends.
	Disconnected(server string)
	// Superseded is called when a peer reports that this node's cluster was recovered as successor.
	Superseded(successor string)
}

// Handler serves one inbound stream and must close the connection.
type Handler func(from peer.Member, c net.Conn)

// StreamOptions configures NewStreams.
type StreamOptions struct {
	Listener     net.Listener // closed by Shutdown
	Network      Network
	TLS          *TLS                     // nil for plain text only
	Admit        func(from net.Addr) bool // selects the inbound connections to answer; nil for all
	Identity     *peer.Identity
	Book         *peer.AddressBook
	BootID       [16]byte // identifies this process
	Membership   Membership
	ProbeTimeout time.Duration
	Logger       *slog.Logger
	// Spawn runs a function on a goroutine that the node waits for when it closes. It returns false
	// if the node is already closed.
	Spawn func(func()) bool
}

// Streams multiplexes all connections of the Raft port. It is Raft's StreamLayer for streams of
// KindRaft, and is safe for concurrent use.
type Streams struct {
	opt       StreamOptions
	ctx       context.Context // ends when the node closes
	server    string          // this node's Raft server ID
	serveRaft func(net.Conn)  // set by New
	tls       *tlsLayer       // nil if TLS is off

	started      time.Time // when Serve began
	startedEmpty bool      // the node had no Raft state then

	handshakes      chan struct{}  // semaphore for inbound handshakes
	awaitingPreface *connlimit.Set // inbound connections that have not sent their handshake message
	renewed         chan struct{}  // see BootIDsChanged
	invalidLog      ratelog.Limiter
	acceptLog       ratelog.Limiter
	tlsLog          ratelog.Limiter

	mu       sync.Mutex // guards the fields below
	closed   bool
	conns    map[net.Conn]struct{}
	handlers map[Kind]Handler

	// These maps are keyed by the peer's server ID.
	inbound   map[string]int      // number of open inbound Raft connections
	bootIDs   map[string][16]byte // boot ID of the peer's current process
	counters  map[string]uint64   // highest boot counter reported by the peer's current process
	announced map[string]uint64   // this node's boot counter as last sent to the peer
	stale     map[string]bool     // the peer runs on an outdated data directory (rule 18)

	// The time and reason of the last logged refusal.
	refusedAt     time.Time
	refusedReason string
}

// NewStreams returns the multiplexer for a listener. Its goroutines end with ctx and Shutdown.
func NewStreams(ctx context.Context, opt StreamOptions) *Streams {
	s := &Streams{
		opt:             opt,
		ctx:             ctx,
		server:          opt.Identity.ServerID(),
		handshakes:      make(chan struct{}, MaxHandshakes),
		awaitingPreface: connlimit.New(MaxHandshakes / 2),
		renewed:         make(chan struct{}, 1),
		conns:           map[net.Conn]struct{}{},
		handlers:        map[Kind]Handler{},
		inbound:         map[string]int{},
		bootIDs:         map[string][16]byte{},
		counters:        map[string]uint64{},
		announced:       map[string]uint64{},
		stale:           map[string]bool{},
	}
	if opt.TLS != nil {
		s.tls = newTLSLayer(*opt.TLS, peer.NodeID(s.server))
	}
	return s
}

// Handle sets the handler for inbound streams of a kind other than KindRaft.
func (s *Streams) Handle(kind Kind, h Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handlers[kind] = h
}

// Serve accepts connections until the listener is closed. Call New first.
func (s *Streams) Serve() {
	s.started, s.startedEmpty = time.Now(), s.opt.Membership.IsEmpty()
	for {
		c, err := s.opt.Listener.Accept()
		if err != nil {
			if s.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			s.acceptLog.Warn(s.opt.Logger, "failed to accept a connection on the Raft port", "error", err)
			select {
			case <-s.ctx.Done():
				return
			case <-time.After(50 * time.Millisecond):
				continue
			}
		}
		if s.opt.Admit != nil && !s.opt.Admit(c.RemoteAddr()) {
			_ = c.Close()
			continue
		}
		// Connections that have not sent their handshake message hold at most half of the handshake
		// slots, so the select below waits only for handshakes that are making progress.
		s.awaitingPreface.Add(c)
		select {
		case s.handshakes <- struct{}{}:
		case <-s.ctx.Done():
			_ = c.Close()
			return
		}
		if !s.opt.Spawn(func() { s.serveConn(c) }) {
			_ = c.Close()
		}
	}
}

// track registers a connection for Shutdown to close. It returns false after Shutdown.
func (s *Streams) track(c net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.conns[c] = struct{}{}
	return true
}

func (s *Streams) untrack(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// IsConnected reports whether a server has an open Raft connection to this node.
func (s *Streams) IsConnected(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inbound[server] > 0
}

// inboundClosed is called when an inbound Raft connection ends.
func (s *Streams) inboundClosed(server string) {
	s.mu.Lock()
	s.inbound[server]--
	last := s.inbound[server] <= 0
	if last {
		delete(s.inbound, server)
	}
	s.mu.Unlock()
	if last {
		s.opt.Membership.Disconnected(server)
	}
}

// Accept blocks until the node closes. Raft's network transport calls it, but inbound connections
// are served by Transport.receive instead.
func (s *Streams) Accept() (net.Conn, error) {
	<-s.ctx.Done()
	return nil, net.ErrClosed
}

// Close does nothing. Raft's network transport calls it, but the node calls Shutdown itself.
func (s *Streams) Close() error { return nil }

type serverAddr string

func (serverAddr) Network() string  { return "warren" }
func (a serverAddr) String() string { return string(a) }

// Addr returns the server ID, which Raft uses as this node's address (rule 4).
func (s *Streams) Addr() net.Addr { return serverAddr(s.server) }

// Dial opens a Raft stream to the server whose ID is address. It retries while a member is down, so
// that Raft does not count failures and back off.
func (s *Streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	window, cancel := context.WithTimeout(s.ctx, dialRetryWindow)
	defer cancel()
	for {
		changed := s.opt.Book.Changed()
		ctx, cancel := context.WithTimeout(window, timeout)
		c, err := s.Open(ctx, string(address), KindRaft)
		cancel()
		if err == nil {
			if !s.track(c) {
				_ = c.Close()
				return nil, net.ErrClosed
			}
			return &progressConn{Conn: c, onClose: func() { s.untrack(c) }}, nil
		}
		var refused *RefusedError
		if errors.As(err, &refused) || !s.opt.Membership.IsMember(string(address)) {
			return nil, err
		}
		select {
		case <-window.Done():
			return nil, err
		case <-changed:
		case <-time.After(dialRetryDelay):
		}
	}
}

// Probe returns nil if the server completes a handshake within ProbeTimeout, without retrying.
func (s *Streams) Probe(server string) error { return s.probe(server, 0) }

// probe extends the timeout by the three round trips of a connection with TLS.
func (s *Streams) probe(server string, roundTrip time.Duration) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.opt.ProbeTimeout+3*roundTrip)
	defer cancel()
	c, err := s.Open(ctx, server, KindRaft)
	if err != nil {
		return err
	}
	return c.Close()
}

// Shutdown closes the listener and all tracked connections.
func (s *Streams) Shutdown() {
	_ = s.opt.Listener.Close()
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

// RefusesConnections reports whether two consecutive dials of the server's current address are both
// refused, which shows that its process has exited unless it has moved. A timeout proves nothing.
func (s *Streams) RefusesConnections(ctx context.Context, server string) bool {
	m, ok := s.opt.Book.Lookup(server)
	if !ok || m.Raft == "" {
		return false
	}
	for i := range 2 {
		if i > 0 {
			select {
			case <-time.After(refusalRecheckDelay):
			case <-ctx.Done():
				return false
			}
		}
		c, err := s.opt.Network.Dial(ctx, m.Raft)
		if err == nil {
			_ = c.Close()
			return false
		}
		if !isConnRefused(err) {
			return false
		}
	}
	// A member that advertises this node's own address cannot be reached there.
	return m.Gossip == s.opt.Membership.Self().Gossip || !acceptsAtGossipAddress(ctx, s.opt.Network, m)
}
