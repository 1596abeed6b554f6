package amqp

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/netio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// connection is one client. Its reader is run itself; its writer is the Outgoing's goroutine; a channel with requests
// that wait for the log has a worker of its own, so that no channel delays another.
type connection struct {
	server  *Server
	conn    net.Conn
	reads   *netio.DeadlineReader
	reader  *amqp091.Reader
	out     *broker.Outgoing
	context context.Context // ends with the connection, or with its first exception
	cancel  context.CancelFunc
	work    sync.WaitGroup // writer, watcher, workers of channels

	// Set in the handshake, constant afterwards.
	peer       client
	frameMax   uint32 // bytes of a frame that goes out
	channelMax int
	heartbeat  time.Duration
	session    *broker.Session

	// Only the reader uses these.
	partial int    // bytes of bodies that have not come in completely
	told    int    // what the session was last told of these and the next
	kept    int    // bytes of them that went to the log and may have to be returned
	uploads uint64 // bodies that went to the log in parts
	pending pending

	room     *room // that messages are put into; nil until the next one
	allotted bool  // to the message whose header is being taken
	lodged   int   // messages under way that lie in rooms
	names    amqp091.Strings

	allotting func(int) []byte // allot

	waiting *broker.Waiting
	queued  atomic.Int64 // publishes that wait on the channels
	opened  atomic.Int64 // bytes of publishes in transactions that are not committed

	present context.Context // ends when the client reads no more: it gets nothing
	gone    context.CancelFunc

	mu       sync.Mutex
	channels map[uint16]*channel // only the reader adds to it; guarded by mu
	failure  *amqp091.Error      // the exception that did not come from the reader; guarded by mu
	blocked  bool                // connection.blocked was sent and not taken back; guarded by mu
	leaving  bool                // nothing more is read, what came in is still served; guarded by mu
	ending   bool                // nothing new may be started in work; guarded by mu
}

func newConnection(s *Server, c net.Conn) *connection {
	n := &connection{server: s, conn: c, waiting: s.broker.NewWaiting(), channels: map[uint16]*channel{}}
	n.allotting = n.allot
	n.reads = netio.NewDeadlineReader(c, func() { n.leaveRoom(); n.tellUnfinished(); n.waitForRoom() })
	n.reader = amqp091.NewReader(n.reads, handshakeFrameMax)
	n.out = s.broker.NewOutgoing(c, n.drained)
	n.context, n.cancel = context.WithCancel(context.Background())
	n.present, n.gone = context.WithCancel(n.context)
	return n
}

// run serves the connection until it has ended.
func (n *connection) run() {
	written := make(chan struct{})
	n.work.Go(func() {
		defer close(written)
		if n.out.Run() != nil {
			n.cancel() // the reader may wait for what is held up
			_ = n.conn.Close()
		}
	})
	end := n.greet()
	if end == nil {
		n.server.broker.Greeted(n.conn)
		n.work.Go(n.watch)
		end = n.read()
		if end == gone { // nothing is delivered any more
			n.gone()
			n.out.Close()
		}
		if !end.asked { // others want what it holds
			defer time.AfterFunc(endTimeout, n.cancel).Stop()
		}
		n.rest()
	}
	n.cancel()
	if err := n.release(); err != nil && end.asked { // the client must not take it that all it asked for is done
		end = &ended{exception: forced(leaderGone)}
	}
	n.end(end)
	n.out.Close()
	select {
	case <-written:
	case <-time.After(endTimeout): // the client does not read
	}
	_ = n.conn.Close()
	n.mu.Lock()
	n.ending = true
	n.mu.Unlock()
	n.work.Wait()
}

// release gives back what the client holds: consumers end, deliveries return, exclusive queues go. It waits until that
// is applied, so that a client may rely on it when it sees the end of its connection. It fails when the term is over: then
// the next one does it.
func (n *connection) release() error {
	if n.session == nil {
		return nil
	}
	n.session.Close()
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	return n.session.Settled(ctx)
}

// rest waits until all that the client asked for before the end is done. Publishes that are held up will not be made.
func (n *connection) rest() {
	n.mu.Lock()
	n.leaving = true
	channels := slices.Collect(maps.Values(n.channels))
	n.mu.Unlock()
	if n.server.broker.Blocked() { // if it comes to that later, watch does this
		n.giveUp()
	}
	for _, c := range channels {
		c.drop()
		c.requests.Rest()
		c.work = nil // this and what has not come in completely must not stay until the client has answered
	}
}

// giveUp ends the waiting of those who leave for publishes that are held up.
func (n *connection) giveUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.channels {
		if n.leaving || !c.is(open) {
			c.stopPublishing()
		}
	}
}

// spawn runs a goroutine that run waits for; it does nothing when the connection has ended.
func (n *connection) spawn(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.ending {
		n.work.Go(f)
	}
}

// read serves frames until the connection ends, and says how it ended.
func (n *connection) read() *ended {
	defer n.flush()
	for {
		f, err := n.reader.Next()
		if err == nil {
			err = n.serve(f)
		}
		if err != nil {
			return n.endOf(err)
		}
	}
}

// raise ends the connection with an exception from a goroutine other than the reader's; it does nothing when the
// connection is ending already. It does not block.
func (n *connection) raise(e *amqp091.Error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.context.Err() == nil {
		n.failure = e
		n.cancel()
		n.reads.Interrupt()
	}
}

// drained tells the broker that deliveries may go on.
func (n *connection) drained() {
	if s := n.session; s != nil {
		s.Drained()
	}
}

// waitForRoom waits until the client has read enough of what it asked for.
func (n *connection) waitForRoom() { n.out.WaitForRoom(n.context.Done()) }

// tellUnfinished tells the broker what is kept of messages that have not come in completely.
func (n *connection) tellUnfinished() {
	if now := n.partial + n.kept; now != n.told {
		n.session.Unfinished(int64(now - n.told))
		n.told = now
	}
}

// send appends a method to what goes out.
func (n *connection) send(channel uint16, m amqp091.Method) {
	n.out.Append(func(b []byte) []byte { return m.AppendFrame(b, channel) })
}

// watch ends the connection when its leadership does or an operator says so, and tells a client that has been blocked
// when it may go on.
func (n *connection) watch() {
	for {
		reason, changed := n.server.broker.Flow()
		if reason == "" {
			n.unblock()
		} else {
			n.giveUp()
			n.blockHeld()
		}
		select {
		case <-n.session.Ended():
			reason := n.session.Reason()
			if reason == "" {
				reason = leaderGone
			}
			n.raise(forced(reason))
			return
		case <-changed:
		case <-n.context.Done():
			return
		}
	}
}

// leaderGone is what a client reads when the leadership that served it is over.
const leaderGone = "the leader of the cluster has changed, connect again"

// block tells the client, once, that its publishes wait (connection.blocked, section 1.10 of the reference).
func (n *connection) block(reason string) {
	n.mu.Lock()
	if !n.blocked && n.peer.blockedNotify && reason != "" {
		n.blocked = true
		n.send(0, &amqp091.ConnectionBlocked{Reason: reason})
	}
	n.mu.Unlock()
	if !n.server.broker.Blocked() { // watch may have seen the end of the alarm before this
		n.unblock()
	}
}

// blockHeld tells a client whose publishes have come in before and wait already: it may send no more until they are
// confirmed.
func (n *connection) blockHeld() {
	if n.queued.Load() > 0 && n.server.broker.Blocked() {
		n.block(n.server.broker.ShortOf())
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
