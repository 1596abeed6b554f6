package amqp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// closure describes how to close a connection.
type closure struct {
	exception   *amqp091.Error // if not nil, sent in connection.close
	framingLost bool           // frame boundaries are lost, so no further input can be parsed
	byClient    bool           // the client sent connection.close
	delay       time.Duration  // time to wait before closing the socket without sending a frame
}

// disconnected describes how to close a connection whose socket has already closed or timed out:
// nothing more is sent.
var disconnected = &closure{}

// errClientClose stops the read loop when the client sends connection.close.
var errClientClose = errors.New("connection.close")

// closureFor decides how to close the connection, given the error that stopped it from reading
// frames.
func (n *connection) closureFor(err error) *closure {
	var e *amqp091.Error
	switch {
	case errors.Is(err, errClientClose):
		return &closure{byClient: true}
	case errors.As(err, &e):
		return &closure{exception: e, framingLost: e.Fatal}
	case errors.Is(err, frontend.ErrInterrupted):
		return &closure{exception: n.failure()}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && n.session != nil {
		n.server.log.Info("closing AMQP connection after missed heartbeats", "peer", n.Peer(), "heartbeat", n.heartbeat)
	} else if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		n.server.log.Debug("AMQP connection lost", "peer", n.Peer(), "error", err)
	}
	return disconnected
}

// failure returns the exception that interrupted the reader, or nil.
func (n *connection) failure() *amqp091.Error {
	if err := n.Failure(); err != nil {
		return exceptionOf(err, 0)
	}
	return nil
}

// withCause replaces a forced close with its cause: the exception that was raised or the reason why
// the session ended. A request that either has interrupted may report its own failure first. It also
// withholds close-ok from a client whose requests were interrupted.
func (n *connection) withCause(end *closure) *closure {
	forced := end.exception != nil && end.exception.Code == amqp091.ConnectionForced
	if !forced && !(end.byClient && n.session != nil && n.session.Interrupted()) {
		return end
	}
	switch failure := n.failure(); {
	case failure != nil && failure.Code != amqp091.ConnectionForced && end.byClient:
	case n.session != nil && n.session.Reason() != "":
		return &closure{exception: forcedException(n.session.Reason())}
	case failure != nil:
		return &closure{exception: failure}
	}
	return end
}

// finish performs the closing handshake. The caller has already released the session.
func (n *connection) finish(e *closure) {
	switch {
	case e.byClient:
		n.sendFinal(&amqp091.ConnectionCloseOk{})
		n.Out.Close()
		n.Linger(lingerTimeout)
	case e.exception != nil:
		x := e.exception
		n.logException(x)
		n.sendFinal(closeMethod(x))
		if e.framingLost {
			n.Out.Close()
			n.Linger(rejectDelay)
			return
		}
		n.awaitCloseOk()
	case e.delay > 0:
		n.Linger(e.delay)
	}
}

// sendLateFailures sends the channel exceptions that arose while the connection was closing.
func (n *connection) sendLateFailures() {
	for _, c := range n.session.Channels() {
		if err := c.TakeFailure(); err != nil && !exceptionOf(err, 0).Hard() {
			c.Handler().Failed(err)
		}
	}
}

// withCrossedRefusal withholds close-ok if a publish without confirms was refused after the client had
// begun to close. Clients such as pika then ignore the channel's exception, and would report success.
// The crossing itself must not end the connection, because its other channels may still be in use.
func (n *connection) withCrossedRefusal(end *closure) *closure {
	x := n.crossedRefusal.Load()
	for _, c := range n.session.Channels() {
		x = cmp.Or(x, channelOf(c).refusal.Load())
	}
	if x == nil {
		return end
	}
	return &closure{exception: amqp091.Errorf(x.Code, x.Cause, "messages without confirms were dropped: %s", x.Text)}
}

// sendFinal sends connection.close or close-ok after any pending confirms, which clients would
// otherwise ignore.
func (n *connection) sendFinal(m amqp091.Method) {
	n.Out.AppendBehind(func(b []byte) []byte { return m.AppendFrame(b, 0) })
}

// logException logs the exception that closes the connection: as a warning if the client caused it,
// and as information if the server forced the close.
func (n *connection) logException(x *amqp091.Error) {
	if x.Code == amqp091.ConnectionForced {
		n.server.log.Info("closed AMQP connection", "peer", n.Peer(), "code", uint16(x.Code), "reason", x.Text)
		return
	}
	n.CountRefusal()
	n.server.log.Warn("closed AMQP connection after a client error", "peer", n.Peer(), "code", uint16(x.Code), "reason", x.Text, "method", x.Cause.String())
}

// awaitCloseOk discards frames until connection.close-ok or a timeout. It answers a simultaneous
// connection.close from the client.
func (n *connection) awaitCloseOk() {
	timeout := closeOkTimeout
	if n.heartbeat > 0 {
		timeout = min(timeout, n.heartbeat)
	}
	n.ResumeReads(timeout)
	for {
		f, err := n.reader.Next()
		if err != nil {
			return
		}
		if f.Type != amqp091.FrameMethod || f.Channel != 0 {
			continue
		}
		payload, err := n.reader.Payload()
		if err != nil {
			return
		}
		switch id, _, _ := amqp091.SplitMethod(payload); id {
		case amqp091.ConnectionCloseID:
			n.send(0, &amqp091.ConnectionCloseOk{})
		case amqp091.ConnectionCloseOkID:
			return
		}
	}
}

func forcedException(reason string) *amqp091.Error {
	return amqp091.Errorf(amqp091.ConnectionForced, 0, "%s", reason)
}

func closeMethod(x *amqp091.Error) *amqp091.ConnectionClose {
	return &amqp091.ConnectionClose{ReplyCode: uint16(x.Code), ReplyText: x.ReplyText(), Cause: x.Cause}
}

// exceptionOf converts a broker error to an AMQP exception caused by method. An error that is
// already an exception keeps its code and text. Warren's own codes have no AMQP equivalent. They
// close the connection, because the client cannot know whether its request took effect.
func exceptionOf(err error, method amqp091.MethodID) *amqp091.Error {
	if x, ok := errors.AsType[*amqp091.Error](err); ok {
		if x.Cause == 0 && method != 0 {
			x.Cause = method
		}
		return x
	}
	if errors.Is(err, context.Canceled) { // connection.withCause puts the reason in its place
		return forcedException("the connection is closing")
	}
	e := broker.AsError(err)
	_, reason, _ := strings.Cut(e.Message, " - ")
	switch {
	case e.Code == broker.Overloaded:
		return amqp091.Errorf(amqp091.ResourceError, method, "%s", reason)
	case e.Code >= broker.NotLeader:
		return forcedException(frontend.LeaderChanged + ": " + reason)
	}
	return amqp091.Errorf(amqp091.Code(e.Code), method, "%s", reason)
}
