package relay

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/cluster"
)

// Kinds of node-to-node streams that this package uses. The TLS kinds are for clients that use TLS,
// and also carry the details of their handshake.
const (
	streamAMQP    cluster.StreamKind = 18
	streamHTTP    cluster.StreamKind = 19
	streamAMQPTLS cluster.StreamKind = 21
	streamHTTPTLS cluster.StreamKind = 22
	// streamAMQPCertificate is like streamAMQPTLS, and also describes the client's certificate.
	streamAMQPCertificate cluster.StreamKind = 23
	// streamHTTPAdmin carries the requests of local administrators, and needs TLS between the nodes.
	streamHTTPAdmin cluster.StreamKind = 30
	streamNative    cluster.StreamKind = 31
	// streamNativeChunks is like streamNative, and also reports that the client has closed.
	streamNativeChunks cluster.StreamKind = 33
)

// Limits and timeouts of a Server.
const (
	// maxDials limits concurrent dials to the leader, so that a burst of clients cannot crowd other
	// nodes out of its Raft port.
	maxDials = 16
	// handshakeTimeout limits the wait for a client's protocol header, and then the wait for a
	// leader.
	handshakeTimeout = 10 * time.Second
	// dialTimeout limits one attempt to reach the leader.
	dialTimeout = 2 * time.Second
	// dialRetry is the delay before retrying a failed dial to the leader. A leader change cuts the
	// delay short.
	dialRetry = 200 * time.Millisecond
	// leaderGrace is how long a deposed leader has to close its connections before the relay does.
	leaderGrace = time.Second
	// writeTimeout limits one write to a client.
	writeTimeout = 30 * time.Second
	// lingerTimeout is how long a peer has to close its side after the relay has closed its own.
	lingerTimeout = 2 * time.Second
)

// Front is the protocol front end that serves connections on the leader. ServeConn takes ownership
// of c and returns when the connection has closed.
type Front interface {
	ServeConn(c net.Conn)
}

// ResumingFront is a Front that can also serve connections on any node, so that they survive a
// leader change. While it can, a Server relays no new connections.
type ResumingFront interface {
	Front
	// Resumable reports whether new connections are to be passed to ServeResumable. The answer of a
	// follower may lag behind that of the leader.
	Resumable() bool
	// ServeResumable is like ServeConn, but does not need this node to be the leader.
	ServeResumable(c net.Conn)
}

// Broker reports whether this node serves clients and enforces its connection limits.
// *broker.Broker implements it.
type Broker interface {
	Where() broker.Where
	Changed() <-chan struct{}
	Enter(sockets int) bool
	Leave(sockets int)
	Await(c net.Conn)
	Greeted(c net.Conn)
}

// Node reports the current leader and opens streams to other nodes. *cluster.Node implements it.
type Node interface {
	Leadership() cluster.Leadership
	HandleStream(kind cluster.StreamKind, handler func(from cluster.Member, c net.Conn))
	DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error)
	Heard(server string) time.Time
}

// Server accepts AMQP clients and either serves them locally or relays them to the leader. It is
// safe for concurrent use.
type Server struct {
	broker Broker
	node   Node
	front  Front
	log    *slog.Logger

	resuming ResumingFront // front, or nil if it cannot resume connections

	context       context.Context // cancelled by Close
	acceptor      *frontend.Acceptor
	dials         chan struct{} // semaphore for dials in progress
	tlsStreams    *fallbackDialer
	certStreams   *fallbackDialer    // falls back to streamAMQPTLS
	nativeStreams *fallbackDialer    // falls back to streamNative
	requests      *frontend.Acceptor // tracks the native clients that may ask for a relay
	drained       atomic.Bool
	work          sync.WaitGroup // tracks the goroutines that watch the leader and the followers

	mu sync.Mutex
	// connections holds the clients that did not go straight to the front end. Guarded by mu.
	connections map[*connection]struct{}
	// followers holds the nodes that relay clients to this node, by Raft server ID. Guarded by mu.
	followers map[string]*follower
}

// NewServer returns a server that immediately accepts connections relayed by other nodes. The
// caller must call Close.
func NewServer(b Broker, n Node, f Front, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &Server{broker: b, node: n, front: f, log: log, dials: make(chan struct{}, maxDials), connections: map[*connection]struct{}{}, followers: map[string]*follower{}}
	s.resuming, _ = f.(ResumingFront)
	s.acceptor = frontend.NewAcceptor("AMQP", log)
	s.context = s.acceptor.Context()
	s.tlsStreams = &fallbackDialer{node: n, kind: streamAMQPTLS, orPlain: streamAMQP}
	s.certStreams = &fallbackDialer{node: n, kind: streamAMQPCertificate, orPlain: streamAMQPTLS}
	s.nativeStreams = &fallbackDialer{node: n, kind: streamNativeChunks, orPlain: streamNative}
	s.requests = frontend.NewAcceptor("native", log)
	for _, kind := range []cluster.StreamKind{streamAMQPCertificate, streamAMQPTLS, streamAMQP} {
		n.HandleStream(kind, func(from cluster.Member, c net.Conn) { s.serveRelayed(from, c, kind) })
	}
	s.work.Go(s.watchLeader)
	s.work.Go(s.watchFollowers)
	return s
}

// Serve accepts clients until l is closed. The server owns the accepted connections, and the caller
// remains responsible for closing l.
func (s *Server) Serve(l net.Listener) error {
	s.acceptor.Accept(l, s.start)
	return nil
}

// resumable reports whether new connections are served by the node that accepts them.
func (s *Server) resumable() bool { return s.resuming != nil && s.resuming.Resumable() }

// localFront returns the function that serves a new connection on this node, or nil if the
// connection must be relayed or wait for a leader that serves.
func (s *Server) localFront() func(net.Conn) {
	serving := s.broker.Where().Serving // first, because a serving leader's Resumable does not lag
	switch at := s.node.Leadership(); {
	case s.resumable() && (serving || at.Server != "" && !at.Local):
		return s.resuming.ServeResumable
	case serving:
		return s.front.ServeConn
	}
	return nil
}

// start passes a connection to the front end if this node can serve it, and otherwise starts
// relaying it.
func (s *Server) start(c net.Conn) {
	serve, r := s.localFront(), &connection{server: s, client: c, sockets: 1}
	if serve == nil {
		r.sockets++ // the stream to the leader
	}
	if !s.broker.Enter(r.sockets) {
		_ = c.Close()
		return
	}
	if !s.acceptor.Track(c, func() { r.abandon("this node is shutting down; connect to another one") }) {
		s.broker.Leave(r.sockets)
		return
	}
	if serve == nil {
		s.broker.Await(c)
		serve = func(net.Conn) { s.relay(r) }
	}
	go func() {
		defer s.acceptor.Done(c)
		serve(c)
		s.broker.Leave(r.sockets)
	}()
}

// relay runs a connection, which is notified of leader changes meanwhile.
func (s *Server) relay(r *connection) {
	s.mu.Lock()
	s.connections[r] = struct{}{}
	s.mu.Unlock()
	r.run()
	s.mu.Lock()
	delete(s.connections, r)
	s.mu.Unlock()
}

// relayed returns the connections that this node relays.
func (s *Server) relayed() []*connection {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.connections))
}

// watchLeader notifies the relayed connections of leadership changes until Close is called.
func (s *Server) watchLeader() {
	for {
		changed := s.broker.Changed()
		at := s.node.Leadership()
		for _, r := range s.relayed() {
			r.observe(at)
		}
		select {
		case <-changed:
		case <-s.context.Done():
			return
		}
	}
}

// Close sends connection.close to the relayed clients and waits for all connections to finish. If
// ctx is cancelled first, it closes their sockets. Close the front end first, since it disconnects
// the locally served clients.
func (s *Server) Close(ctx context.Context) {
	s.requests.Close(ctx)
	s.acceptor.Close(ctx)
	s.work.Wait()
}
