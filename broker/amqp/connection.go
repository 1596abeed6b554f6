package amqp

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/netio"
	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// connection is the server side of one AMQP connection. The goroutine that calls run (the reader)
// reads frames, and a second goroutine (the writer) writes them. Each channel runs slow requests on
// its own goroutine, so that channels do not delay each other.
type connection struct {
	server  *Server
	backend backend
	conn    net.Conn
	socket  *traffic.Socket // conn, counting what is read and written
	reads   *netio.DeadlineReader
	reader  *amqp091.Reader
	out     *broker.Outgoing
	context context.Context // cancelled when the connection closes or raises an exception
	cancel  context.CancelFunc
	work    sync.WaitGroup // tracks the goroutines that write frames, run watch and run channel requests

	// These fields are set during the handshake and are constant afterwards.
	peer       clientInfo
	frameMax   uint32 // maximum size of an outgoing frame, in bytes
	channelMax int
	heartbeat  time.Duration
	session    session

	// Only the reader goroutine uses these fields.
	partialBytes  int    // buffered bytes of incomplete message bodies
	reportedBytes int    // partialBytes+retainedBytes as last reported to the session
	retainedBytes int    // bytes of partly received large bodies that are kept in case of basic.return
	lastUpload    uint64 // number assigned to the latest body that is sent to the Raft log in parts
	batch         publishBatch

	arena              *arena // pooled memory for incoming messages; nil until a message needs it
	frameInArena       bool   // the frame being read is stored in pooled memory (an arena)
	incompleteInArenas int    // number of partly received messages stored in pooled memory (arenas)
	names              amqp091.Strings

	allocateFunc func(int) []byte // n.allocate, bound once to avoid an allocation per message

	waiting *broker.Waiting
	queued  atomic.Int64 // number of publishes waiting in the channels' request queues
	txBytes atomic.Int64 // bytes published in uncommitted transactions

	interrupted atomic.Bool // the end of the connection has made a request fail

	deliverable    context.Context // cancelled when the client can no longer receive messages
	stopDeliveries context.CancelFunc

	mu       sync.Mutex
	channels map[uint16]*channel // open channels by number; only the reader goroutine adds entries; guarded by mu
	failure  *amqp091.Error      // exception raised by a goroutine other than the reader; guarded by mu
	blocked  bool                // the client was sent connection.blocked; guarded by mu
	draining bool                // reading has stopped, but queued requests still run; guarded by mu
	finished bool                // the connection has closed, so no more goroutines may start; guarded by mu
}

func newConnection(s *Server, b backend, c net.Conn) *connection {
	n := &connection{server: s, backend: b, conn: c, waiting: s.broker.NewWaiting(), channels: map[uint16]*channel{}}
	n.allocateFunc = n.allocate
	n.socket = &traffic.Socket{Conn: c}
	n.reads = netio.NewDeadlineReader(n.socket, func() { n.releaseArena(); n.reportUnfinished(); n.waitForCapacity() })
	n.reader = amqp091.NewReader(n.reads, handshakeFrameMax)
	n.out = s.broker.NewOutgoing(n.socket, n.drained)
	n.context, n.cancel = context.WithCancel(context.Background())
	n.deliverable, n.stopDeliveries = context.WithCancel(n.context)
	return n
}

// run serves the connection and returns when all its goroutines have exited.
func (n *connection) run() {
	written := make(chan struct{})
	n.work.Go(func() {
		defer close(written)
		if n.out.Run() != nil {
			n.cancel() // wakes the reader goroutine, which may be waiting for a blocked publish
			_ = n.conn.Close()
		}
	})
	end := n.handshake()
	if end == nil {
		n.server.broker.Greeted(n.conn)
		n.work.Go(n.watch)
		end = n.read()
		if end == disconnected { // stop deliveries to the disconnected client
			n.stopDeliveries()
			n.out.Close()
		}
		// Limit the wait for queued requests, because other clients need the messages and exclusive
		// queues that this connection holds.
		if !end.byClient {
			defer time.AfterFunc(cleanupTimeout, n.cancel).Stop()
		}
		n.drainRequests()
	}
	n.cancel()
	end = n.withCause(end)
	// If the session could not be released cleanly, send an exception instead of close-ok, which
	// would wrongly imply that all of the client's requests were applied.
	if err := n.release(); err != nil && end.byClient {
		end = &closure{exception: n.endException()}
	}
	n.finish(end)
	n.out.Close()
	select {
	case <-written:
	case <-time.After(cleanupTimeout): // the client is not reading
	}
	_ = n.conn.Close()
	n.mu.Lock()
	n.finished = true
	n.mu.Unlock()
	n.work.Wait()
}

// release closes the session, which cancels its consumers, requeues its unacknowledged deliveries
// and deletes its exclusive queues. It waits until these changes are applied, so that the client
// can rely on them once its connection closes. It fails if the session ends first; a leader
// then cleans up on its own.
func (n *connection) release() error {
	if n.session == nil {
		return nil
	}
	n.session.Close()
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	return n.session.Settled(ctx)
}

// awaitApplied waits until the session's requests so far are applied. It returns false if the
// connection is closing, which may have interrupted some of them.
func (n *connection) awaitApplied() bool {
	return n.session.Settled(n.context) == nil && n.context.Err() == nil
}

// drainRequests waits for the requests received before the connection started closing. Publishes
// that an alarm blocks are abandoned.
func (n *connection) drainRequests() {
	n.mu.Lock()
	n.draining = true
	channels := slices.Collect(maps.Values(n.channels))
	n.mu.Unlock()
	if n.backend.Blocked() { // if an alarm starts later, the watch goroutine aborts the blocked publishes
		n.abortBlockedPublishes()
	}
	for _, c := range channels {
		c.discardMessage()
		c.requests.Rest()
		c.tx = nil // free the transaction now instead of when the client sends close-ok
	}
}

// abortBlockedPublishes abandons the blocked publishes of every closing channel, or of all channels
// if the connection is closing.
func (n *connection) abortBlockedPublishes() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.channels {
		if n.draining || !c.is(stateOpen) {
			c.stopPublishing()
		}
	}
}

// spawn runs f in a new goroutine, which the connection waits for when it closes. It does nothing
// once the connection has closed.
func (n *connection) spawn(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.finished {
		n.work.Go(f)
	}
}

// read handles frames until an error or connection.close, and returns how to close the connection.
func (n *connection) read() *closure {
	defer n.flush()
	for {
		f, err := n.reader.Next()
		if err == nil {
			err = n.serve(f)
		}
		if err != nil {
			return n.closureFor(err)
		}
	}
}

// raise closes the connection with an exception from outside the reader goroutine. It does not
// block, and does nothing if the connection is already closing.
func (n *connection) raise(e *amqp091.Error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.context.Err() == nil {
		n.failure = e
		n.cancel()
		n.reads.Interrupt()
	}
}

// drained tells the session that the write buffer has capacity for deliveries again.
func (n *connection) drained() {
	if s := n.session; s != nil {
		s.Drained()
	}
}

// waitForCapacity applies backpressure: it blocks while the client has too much unread output.
func (n *connection) waitForCapacity() { n.out.WaitForRoom(n.context.Done()) }

// reportUnfinished reports the memory held by incomplete messages to the session.
func (n *connection) reportUnfinished() {
	if now := n.partialBytes + n.retainedBytes; now != n.reportedBytes {
		n.session.Unfinished(int64(now - n.reportedBytes))
		n.reportedBytes = now
	}
}

// send appends a method to the write buffer.
func (n *connection) send(channel uint16, m amqp091.Method) {
	n.out.Append(func(b []byte) []byte { return m.AppendFrame(b, channel) })
}

// watch closes the connection when its session ends, for example for lack of a leader or at an
// operator's request. It also sends connection.blocked and unblocked when alarms change.
func (n *connection) watch() {
	for {
		reason, changed := n.backend.Flow()
		if reason == "" {
			n.unblock()
		} else {
			n.abortBlockedPublishes()
			n.blockIfQueued()
		}
		select {
		case <-n.session.Ended():
			n.raise(n.endException())
			return
		case <-changed:
		case <-n.context.Done():
			return
		}
	}
}

// leaderChanged is the close reason sent to clients when the leadership that served them ends.
const leaderChanged = "the leader of the cluster has changed, connect again"

// sessionEnded reports whether the session has ended. The watch goroutine may not have noticed yet.
func (n *connection) sessionEnded() bool {
	select {
	case <-n.session.Ended():
		return true
	default:
		return false
	}
}

// endException returns the exception for a session that has ended.
func (n *connection) endException() *amqp091.Error {
	return forcedException(cmp.Or(n.session.Reason(), leaderChanged))
}

// withCause replaces a forced close with its cause: the exception that was raised or the reason why
// the session ended. A request that either has interrupted may report its own failure first. It also
// withholds close-ok from a client whose requests were interrupted.
func (n *connection) withCause(end *closure) *closure {
	forced := end.exception != nil && end.exception.Code == amqp091.ConnectionForced
	if !forced && !(end.byClient && n.interrupted.Load()) {
		return end
	}
	n.mu.Lock()
	failure := n.failure
	n.mu.Unlock()
	switch {
	case failure != nil && failure.Code != amqp091.ConnectionForced && end.byClient:
	case n.session != nil && n.session.Reason() != "":
		return &closure{exception: n.endException()}
	case failure != nil:
		return &closure{exception: failure}
	}
	return end
}

// block sends connection.blocked if the client supports it and is not already marked as blocked.
func (n *connection) block(reason string) {
	n.mu.Lock()
	if !n.blocked && n.peer.blockedNotify && reason != "" {
		n.blocked = true
		n.send(0, &amqp091.ConnectionBlocked{Reason: reason})
	}
	n.mu.Unlock()
	if !n.backend.Blocked() { // the alarm may have cleared already, and the watch goroutine would not notice again
		n.unblock()
	}
}

// blockIfQueued sends connection.blocked if an alarm blocks publishes that are already queued. The
// client may be waiting for their confirms, so no further publish would trigger the notification.
func (n *connection) blockIfQueued() {
	if n.queued.Load() > 0 && n.backend.Blocked() {
		n.block(n.backend.ShortOf())
	}
}

func (n *connection) unblock() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.blocked {
		n.blocked = false
		n.send(0, &amqp091.ConnectionUnblocked{})
	}
}
