package amqp10

import (
	"errors"
	"os"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	lingerTimeout = 2 * time.Second // for the client to close its socket after the last frame
	rejectDelay   = 3 * time.Second // the same after a refused login
)

// connection is the server side of one connection. It implements frontend.Handler.
type connection struct {
	*frontend.Conn
	server *Server
	reader *amqp10.Reader

	// These fields are constant after the handshake.
	broker    *frontend.Session
	frameSize int // of outgoing frames

	// Only the reader uses these fields.
	partialBytes    int               // of incomplete messages
	partialMemory   int               // the part of them that is not in the spool
	refused         [maxSessions]bool // sessions that were ended at once, and await the client's end
	lastTransaction uint64
	unsentLimits    *frontend.Channel // a channel whose SendLimits is due; may be nil
	properties      []byte            // scratch space

	mu            sync.Mutex
	sessions      [maxSessions]*session // only the reader changes them
	head          []byte                // scratch space
	responseBytes int                   // of management responses that wait for credit or a window
}

var (
	_ frontend.Withholder   = (*connection)(nil)
	_ frontend.AlarmHandler = (*connection)(nil)
)

func newConnection(s *Server, c *frontend.Conn) *connection {
	n := &connection{Conn: c, server: s, reader: amqp10.NewReader(c, loginFrameSize)}
	c.BeforeRead = func() {
		c.ReportBuffered(n.partialMemory)
		if n.unsentLimits != nil {
			n.unsentLimits.SendLimits()
			n.unsentLimits = nil
		}
	}
	return n
}

var errClientClose = errors.New("the client has sent close")

// run serves the connection until its closing handshake is over.
func (n *connection) run() {
	id, mechanism, err := n.login()
	if e, invalid := errors.AsType[*amqp10.Error](err); invalid {
		n.warn("rejected AMQP 1.0 connection", e)
		n.Linger(time.Millisecond)
	} else if err == errLoginRefused { // the broker has logged it
		n.CountRefusal()
		n.Linger(rejectDelay)
	}
	if err != nil {
		return
	}
	defer n.register(id.Name)()
	for err = n.open(id, mechanism); err == nil; {
		var f amqp10.Frame
		if f, err = n.reader.Next(); err == nil {
			err = n.serve(&f)
		}
	}
	n.close(err)
}

// serve handles one frame. A returned error closes the connection.
func (n *connection) serve(f *amqp10.Frame) error {
	switch d := f.Body.Descriptor(); {
	case d == amqp10.TypeClose:
		return errClientClose
	case d == amqp10.TypeOpen:
		return amqp10.Errorf(amqp10.IllegalState, "the connection is already open")
	case d < amqp10.TypeOpen || d > amqp10.TypeClose:
		return amqp10.Errorf(amqp10.DecodeError, "a frame has no performative, but the descriptor 0x%x", d)
	case f.Channel >= maxSessions:
		return amqp10.Errorf(amqp10.FramingError, "channel %d exceeds the channel-max of %d", f.Channel, maxSessions-1)
	case n.refused[f.Channel]:
		n.refused[f.Channel] = d != amqp10.TypeEnd
		n.discard(f)
		return nil
	case d == amqp10.TypeBegin:
		return n.begin(f)
	case n.sessions[f.Channel] == nil || n.sessions[f.Channel].endReceived:
		return amqp10.Errorf(amqp10.IllegalState, "channel %d has no session", f.Channel)
	default:
		return n.sessions[f.Channel].serve(d, f)
	}
}

// close releases the session, and then tells the client the cause, unless its socket has failed.
func (n *connection) close(cause error) {
	_, invalid := errors.AsType[*amqp10.Error](cause)
	_, refused := errors.AsType[*broker.Error](cause)
	switch {
	case invalid || refused:
	case cause == errClientClose:
		cause = nil
	case n.Failure() != nil:
		cause = n.Failure()
	case errors.Is(cause, os.ErrDeadlineExceeded):
		cause = amqp10.Errorf(amqp10.ResourceLimitExceeded, "the client sent no frame within the idle time-out")
	default:
		n.Out.Close()
		_ = n.release(cause)
		return
	}
	switch cause = n.release(cause); {
	case interrupted(cause):
		n.server.config.Frontend.Logger.Info("closed AMQP 1.0 connection", "peer", n.Peer(), "reason", errorOf(cause).Description)
	case cause != nil:
		n.warn("closed AMQP 1.0 connection after a client error", cause)
	}
	n.sendValue(0, amqp10.TypeClose.Of(encodeError(cause)))
	n.Out.Close()
	for n.ResumeReads(lingerTimeout); cause != nil; {
		f, err := n.reader.Next()
		if err != nil {
			break
		}
		if f.Body.Descriptor() == amqp10.TypeClose {
			return
		}
	}
	n.Linger(lingerTimeout)
}

// release closes the broker's session and returns the cause to report. That is nil only if the client
// asked to close, and all its requests took effect.
func (n *connection) release(cause error) error {
	if n.broker == nil {
		return cause
	}
	if e, ok := errors.AsType[*amqp10.Error](cause); ok {
		n.broker.ReportUnread(string(e.Condition))
	} else if err := n.Failure(); err != nil {
		n.broker.ReportUnread(string(errorOf(err).Condition))
	}
	n.broker.Drain(cause == nil)
	if err := n.broker.Close(); cause == nil {
		cause = err
	}
	if cause == nil && n.broker.Interrupted() {
		cause = n.Failure()
	}
	for _, s := range n.sessions {
		if s == nil {
			continue
		}
		if err := s.TakeFailure(); cause == nil {
			cause = err
		}
		s.discardPartial()
		s.stop(nil)
	}
	if reason := n.broker.Reason(); interrupted(cause) && reason != "" {
		return amqp10.Errorf(amqp10.ConnectionForced, "Connection forced: %s", reason)
	}
	return cause
}

// warn counts and logs a refusal.
func (n *connection) warn(event string, err error) {
	n.CountRefusal()
	e := errorOf(err)
	n.server.warning.Warn(n.server.config.Frontend.Logger, event, "peer", n.Peer(), "condition", string(e.Condition),
		"reason", e.Description)
}

// sendValue sends a frame, after the outcomes that are due.
func (n *connection) sendValue(channel uint16, v amqp10.Value) {
	n.Out.AppendBehind(func(b []byte) []byte { return amqp10.AppendValueFrame(b, channel, v) })
}

// Deliver implements frontend.Handler.
func (n *connection) Deliver(d broker.Delivery) { n.Offer(d) }

// Offer implements frontend.Withholder.
func (n *connection) Offer(d broker.Delivery) (sent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.sessions[d.Channel-1].consumers[d.ConsumerTag]
	return l != nil && l.deliver(&d)
}

// Cancelled implements frontend.Handler.
func (n *connection) Cancelled(c broker.Cancellation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch l := n.sessions[c.Channel-1].consumers[c.ConsumerTag]; {
	case l == nil:
	case c.Cause == broker.ReadRevoked:
		l.failLocked(amqp10.Errorf(amqp10.UnauthorizedAccess, "the user may no longer read queue '%s'", l.queue))
	case c.Cause == broker.AckTimeout: // no client attaches again after a detach
		l.session.Interrupt(amqp10.Errorf(amqp10.ConnectionForced,
			"a delivery from queue '%s' was not settled within the timeout of %v", l.queue, c.Timeout))
	default:
		l.failLocked(queueDeleted(l.queue))
	}
}

// Blocked implements frontend.Handler. Clients learn of an alarm through their link credit.
func (n *connection) Blocked(string) {}

// AlarmChanged implements frontend.AlarmHandler.
func (n *connection) AlarmChanged() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sessions {
		if s != nil {
			s.setPaused(s.paused)
			for _, l := range s.publishers {
				l.updateCredit()
			}
		}
	}
}
