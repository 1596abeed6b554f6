package native

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// connection is the server side of one native connection.
type connection struct {
	*frontend.Conn
	server *Server
	reader *native.Reader

	blocked  string        // reason for blocking publishes, as last sent to the client; only handshake and watch access it
	members  []string      // cluster members' addresses, as last sent to the client; only handshake and watch access it
	frameMax int           // negotiated payload limit in bytes; constant after the handshake
	uploads  atomic.Uint64 // counts the bodies sent to the client in parts
	cursors  listCursors

	heartbeat time.Duration // constant after the handshake
	replaced  chan struct{} // closed when another connection takes the session
	idle      chan struct{} // closed once the connection no longer uses its session

	// Only the reader goroutine uses these fields.
	hello     native.ResumingHello
	identity  *auth.Identity // set by the handshake, and constant afterwards
	session   *broker.Session
	owned     *session            // the same session; nil until it is open
	returning bool                // a channel.open has named a session of this leader, so resume must follow
	resumable bool                // the session has had a resume request
	channels  map[uint32]*channel // open channels
	closing   map[uint32]*channel // channels whose close request may not have been answered yet
	batch     publishBatch
	guard     *native.Guard // the previous frame, if it was a guard

	mu      sync.Mutex
	current *broker.Session // the same value as the session field, for goroutines other than the reader; guarded by mu
	opened  chan struct{}   // closed once the broker session has been opened; guarded by mu
}

func newConnection(s *Server, c *frontend.Conn) *connection {
	n := &connection{Conn: c, server: s, reader: native.NewReader(c, helloFrameMax), channels: map[uint32]*channel{},
		closing: map[uint32]*channel{}, opened: make(chan struct{}), replaced: make(chan struct{}),
		idle: make(chan struct{})}
	n.cursors.keptRows = &s.keptRows
	c.BeforeRead = n.reportPartialFrame
	return n
}

// run serves the connection and returns when all its goroutines have exited.
func (n *connection) run() {
	if n.handshake() {
		n.Go(n.watch)
		n.read()
	}
	n.Cancel()
	if n.session != nil {
		n.leaveSession()
	}
	n.Out.Close()
	n.Wait()
	n.cursors.clear()
	n.ReportBuffered(0)
	close(n.idle)
}

// reportPartialFrame reports the memory held by a large incomplete frame.
func (n *connection) reportPartialFrame() {
	bytes := n.reader.Partial()
	if bytes <= helloFrameMax {
		bytes = 0
	}
	n.ReportBuffered(bytes)
}

// handshake reads the hello frame and responds. It returns false if the connection must close.
func (n *connection) handshake() bool {
	t, payload, err := n.reader.Next()
	h := &n.hello
	switch {
	case errors.Is(err, native.ErrFrameTooLarge):
		return n.refuse(t, nil, native.FrameError, "FRAME_ERROR - "+err.Error())
	case err != nil:
		return false
	case t != native.TypeHello:
		return n.refuse(t, payload, native.CommandInvalid, "COMMAND_INVALID - the first frame must be hello, got "+t.String())
	}
	if err := native.Decode(payload, h); err != nil {
		return n.refuse(t, payload, native.SyntaxError, "SYNTAX_ERROR - "+err.Error())
	}
	switch {
	case h.Version != native.ProtocolVersion:
		return n.refuse(t, payload, native.NotImplemented, "NOT_IMPLEMENTED - unsupported protocol version; use a client that supports version 1")
	case h.FrameMax != 0 && h.FrameMax < native.MinFrameMax:
		return n.refuse(t, payload, native.NotAllowed, "NOT_ALLOWED - the maximum frame size must be at least 65536 bytes")
	}
	if code, text := n.authenticate(h); code != native.OK {
		return n.refuse(t, payload, code, text)
	}
	// The vhost is not checked until a channel opens, so the user is charged meanwhile.
	if err := n.ClaimSocket("", n.identity.Name, func() error { return nil }); err != nil {
		return n.refuse(t, payload, native.Overloaded, err.Error())
	}
	frameMax := uint32(native.DefaultFrameMax)
	if h.FrameMax != 0 {
		frameMax = min(frameMax, h.FrameMax)
	}
	heartbeat := min(h.Heartbeat, maxHeartbeat)
	n.frameMax = int(frameMax) // incoming frames may use this size only once the first channel opens
	self, cluster := n.server.broker.Self()
	where := n.server.broker.Where()
	n.members = addresses(where)
	level := native.LevelHelloOK{FeatureLevel: n.server.broker.FeatureLevel(), HelloOK: native.HelloOK{
		Reply: native.Reply{Head: h.Head, Of: native.TypeHello}, NodeID: self.NodeID, ClusterID: cluster,
		Leader: where.Leader.Native, Members: n.members, FrameMax: frameMax, Heartbeat: heartbeat}}
	n.send(&native.ResumeHelloOK{LevelHelloOK: level, Resumes: true})
	// Report an alarm before the client can open a channel and resend unconfirmed publishes.
	n.sendFlow()
	n.heartbeat = time.Duration(heartbeat) * time.Second
	n.FinishHandshake(2 * n.heartbeat)
	if heartbeat > 0 {
		n.Out.Beat(n.heartbeat/2, func() { n.send(&native.Heartbeat{}) })
	}
	return true
}

func addresses(w broker.Where) []string {
	var list []string
	for _, m := range w.Members {
		if m.Clients.Native != "" && len(list) < native.MaxMembers {
			list = append(list, m.Clients.Native)
		}
	}
	return list
}

// refuse sends an error response to a frame that closes the connection. It always returns false, so
// that callers can return its result.
func (n *connection) refuse(t native.Type, payload []byte, code native.Code, text string) bool {
	n.server.broker.Rejected()
	if n.session != nil {
		broker.ReportDiscard(n.session, fsm.MessageDropped, "the connection was closed after a malformed frame")
	}
	head, _ := native.PeekHead(payload)
	n.send(&native.Reply{Head: head, Code: code, Message: text, Of: t.Request()})
	return false
}

// send appends a frame to the write buffer.
func (n *connection) send(f native.Frame) {
	n.Out.Append(func(b []byte) []byte { return native.Append(b, f) })
}

// watch sends leader changes and alarm changes to the client, and closes the connection when its
// session ends or the server shuts down. It also polls the cluster's membership and sends updates,
// so that a long-lived client can still reconnect after all the nodes it first knew are gone.
func (n *connection) watch() {
	lastLeader := ""
	ticker := time.NewTicker(membersInterval)
	defer ticker.Stop()
	for {
		changed := n.server.broker.Changed()
		flow := n.sendFlow()
		n.mu.Lock()
		s, opened := n.current, n.opened
		n.mu.Unlock()
		where := n.server.broker.Where()
		if now := addresses(where); !slices.Equal(now, n.members) {
			n.members = now
			n.send(&native.Heartbeat{Members: now})
		}
		var ended <-chan struct{}
		if s != nil {
			ended, opened = s.Ended(), nil
		} else if _, err := n.server.broker.Principal(n.identity); err != nil {
			n.Out.Close() // the broker ends only sessions when their user loses access
			return
		} else if !where.Serving && where.Leader.Native != lastLeader {
			lastLeader = where.Leader.Native
			n.redirect(where)
		}
		select {
		case <-ended:
			n.redirect(n.server.broker.Where())
			n.Out.Close()
			return
		case <-n.server.front.Closing():
			where.Leader.Native = ""
			n.redirect(where)
			n.Out.Close()
			return
		case <-opened:
		case <-changed:
		case <-flow:
		case <-ticker.C:
		case <-n.Context().Done():
			return
		}
	}
}

// sendFlow sends a flow frame if publishing has become blocked or unblocked since the last call.
// The returned channel is closed on the next change.
func (n *connection) sendFlow() <-chan struct{} {
	reason, changed := n.server.broker.Flow()
	if reason != n.blocked {
		n.blocked = reason
		n.send(&native.Flow{Blocked: reason != "", Reason: reason})
	}
	return changed
}

func (n *connection) redirect(w broker.Where) {
	n.send(&native.Redirect{Leader: w.Leader.Native, Term: w.Term, Members: addresses(w)})
}

// openSession starts the broker session when the client opens its first channel.
func (n *connection) openSession() error {
	name := strings.ToValidUTF8(clipTo(n.hello.ClientName, fsm.MaxNameBytes), "?")
	s := &session{owner: n}
	s.output.Store(n)
	var err error
	if s.Session, err = n.openAs(n.Describe(broker.Client{Name: name, Mechanism: n.hello.Mechanism}), s); err != nil {
		return err
	}
	n.useSession(s)
	return nil
}

// useSession makes the connection serve a session that it owns.
func (n *connection) useSession(s *session) {
	n.session, n.owned = s.Session, s
	n.Attach(s.Session)
	n.reader.SetMax(uint32(n.frameMax))
	n.mu.Lock()
	defer n.mu.Unlock()
	n.current = s.Session
	close(n.opened)
}

// read handles frames until the connection closes.
func (n *connection) read() {
	defer n.flush()
	for {
		if !n.reader.Ready() {
			n.flush()
			n.WaitForCapacity()
		}
		t, payload, err := n.reader.Next()
		if errors.Is(err, native.ErrFrameTooLarge) {
			n.refuse(t, nil, native.FrameError, "FRAME_ERROR - "+err.Error())
			return
		}
		if err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				n.server.log.Debug("native connection lost", "peer", n.Peer(), "error", err)
			}
			return
		}
		if !n.serve(t, payload) {
			return
		}
	}
}
