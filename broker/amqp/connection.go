package amqp

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// connection is the server side of one AMQP connection.
type connection struct {
	*frontend.Conn
	server *Server
	reader *amqp091.Reader

	// These fields are set during the handshake and are constant afterwards.
	peer       clientInfo
	frameMax   uint32 // maximum size of an outgoing frame, in bytes
	channelMax int
	heartbeat  time.Duration
	session    *frontend.Session

	// Only the reader goroutine uses these fields.
	partialBytes  int // buffered bytes of incomplete message bodies
	retainedBytes int // bytes of partly received large bodies that are kept in case of basic.return
	reservation   reservation

	arena              *arena // pooled memory for incoming messages; nil until a message needs it
	frameInArena       bool   // the frame being read is stored in an arena
	incompleteInArenas int    // number of partly received messages stored in arenas
	names              amqp091.Strings

	allocateFunc func(int) []byte // n.allocate, bound once to avoid an allocation per message

	crossedRefusal atomic.Pointer[amqp091.Error] // a channel.refusal that the client's close has crossed

	deliverable    context.Context // cancelled when the client can no longer receive messages
	stopDeliveries context.CancelFunc
}

func newConnection(s *Server, c *frontend.Conn) *connection {
	n := &connection{Conn: c, server: s, reader: amqp091.NewReader(c, handshakeFrameMax)}
	n.allocateFunc = n.allocate
	n.deliverable, n.stopDeliveries = context.WithCancel(c.Context())
	c.BeforeRead = func() {
		n.releaseArena()
		// Reserved bytes count half, because a total that does not change marks a client as stalled.
		c.ReportBuffered(n.partialBytes + n.retainedBytes + n.reservation.unfilled()/2)
	}
	return n
}

// run serves the connection until its closing handshake is over.
func (n *connection) run() {
	var refusal *closure
	open := false
	err := n.RunReader(func() error {
		if !open {
			if refusal = n.handshake(); refusal != nil {
				return nil
			}
			open = true
		}
		return n.read()
	})
	if refusal != nil {
		n.Cancel()
		n.finish(n.withCause(refusal))
		return
	}
	n.close(n.closureFor(err))
}

// close releases the session of an open connection, and performs the closing handshake.
func (n *connection) close(end *closure) {
	if end == disconnected {
		n.stopDeliveries()
		n.Out.Close()
	}
	for _, c := range n.session.Channels() {
		channelOf(c).dropMessage()
	}
	if end.exception != nil {
		n.session.ReportUnread(end.exception.Code.String())
	}
	n.session.Drain(end.byClient)
	end = n.withCause(end)
	// If the session could not be closed cleanly, send an exception instead of close-ok, which
	// would wrongly imply that all of the client's requests were applied.
	if err := n.session.Close(); err != nil && end.byClient {
		end = &closure{exception: exceptionOf(err, 0)}
	}
	if end.byClient {
		n.sendLateFailures()
		end = n.withCrossedRefusal(end)
	}
	n.finish(end)
}

// read handles frames until the connection is idle, or until an error or connection.close.
func (n *connection) read() error {
	for {
		n.MayIdle = true
		f, err := n.reader.Next()
		n.MayIdle = false
		if err == nil {
			err = n.serve(f)
		}
		if err != nil {
			return err
		}
	}
}

// send appends a method to the write buffer.
func (n *connection) send(channel uint16, m amqp091.Method) {
	n.Out.Append(func(b []byte) []byte { return m.AppendFrame(b, channel) })
}

// Blocked implements frontend.Handler.
func (n *connection) Blocked(reason string) {
	switch {
	case !n.peer.blockedNotify:
	case reason == "":
		n.send(0, &amqp091.ConnectionUnblocked{})
	default:
		n.send(0, &amqp091.ConnectionBlocked{Reason: reason})
	}
}
