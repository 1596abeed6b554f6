package amqp

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/netio"
	"github.com/warrenmq/warren/fsm"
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
	case errors.Is(err, netio.ErrInterrupted):
		n.mu.Lock()
		defer n.mu.Unlock()
		return &closure{exception: n.failure}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && n.session != nil {
		n.server.log.Info("closing AMQP connection after missed heartbeats", "peer", n.peerAddr(), "heartbeat", n.heartbeat)
	} else if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		n.server.log.Debug("AMQP connection lost", "peer", n.peerAddr(), "error", err)
	}
	return disconnected
}

// finish performs the closing handshake. The caller has already released the session.
func (n *connection) finish(e *closure) {
	switch {
	case e.byClient:
		n.sendLateFailures()
		n.sendFinal(&amqp091.ConnectionCloseOk{})
		n.out.Close()
		n.linger(lingerTimeout)
	case e.exception != nil:
		x := e.exception
		n.logException(x)
		n.sendFinal(closeMethod(x))
		if e.framingLost {
			n.out.Close()
			n.linger(rejectDelay)
			return
		}
		n.awaitCloseOk()
	case e.delay > 0:
		n.linger(e.delay)
	}
}

// sendLateFailures sends the channel exceptions that arose while the connection was closing. The
// leader drops what follows a refused publish, and close-ok alone would hide that.
func (n *connection) sendLateFailures() {
	n.mu.Lock()
	channels := slices.Collect(maps.Values(n.channels))
	n.mu.Unlock()
	for _, c := range channels {
		c.mu.Lock()
		x := c.failure
		c.mu.Unlock()
		if x != nil && !x.Hard() {
			c.sendFailure(x)
		}
	}
}

// sendFinal sends connection.close or close-ok after any pending confirms, which clients would
// otherwise ignore.
func (n *connection) sendFinal(m amqp091.Method) {
	n.out.AppendBehind(func(b []byte) []byte { return m.AppendFrame(b, 0) })
}

// logException logs the exception that closes the connection: as a warning if the client caused it,
// and as information if the server forced the close.
func (n *connection) logException(x *amqp091.Error) {
	if x.Code == amqp091.ConnectionForced {
		n.server.log.Info("closed AMQP connection", "peer", n.peerAddr(), "code", uint16(x.Code), "reason", x.Text)
		return
	}
	n.server.broker.Refused()
	n.server.log.Warn("closed AMQP connection after a client error", "peer", n.peerAddr(), "code", uint16(x.Code), "reason", x.Text, "method", x.Cause.String())
}

func (n *connection) peerAddr() string { return n.conn.RemoteAddr().String() }

// awaitCloseOk discards frames until connection.close-ok or a timeout. It answers a simultaneous
// connection.close from the client.
func (n *connection) awaitCloseOk() {
	timeout := closeOkTimeout
	if n.heartbeat > 0 {
		timeout = min(timeout, n.heartbeat)
	}
	n.reads.Resume()
	n.reads.SetDeadline(time.Now().Add(timeout))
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

// linger discards input until the client closes the socket or the timeout expires. Closing with
// unread input would send a TCP reset, which can destroy the last frames written.
func (n *connection) linger(timeout time.Duration) {
	n.reads.Resume()
	n.reads.SetDeadline(time.Now().Add(timeout))
	_, _ = io.Copy(io.Discard, n.reads)
}

func forcedException(reason string) *amqp091.Error {
	return amqp091.Errorf(amqp091.ConnectionForced, 0, "%s", reason)
}

func closeMethod(x *amqp091.Error) *amqp091.ConnectionClose {
	return &amqp091.ConnectionClose{ReplyCode: uint16(x.Code), ReplyText: x.ReplyText(), Cause: x.Cause}
}

// exceptionOf converts a broker error to an AMQP exception caused by method. An error that is
// already an exception keeps its code and text.
func exceptionOf(err error, method amqp091.MethodID) *amqp091.Error {
	var x *amqp091.Error
	if errors.As(err, &x) {
		if x.Cause == 0 {
			x.Cause = method
		}
		return x
	}
	if errors.Is(err, context.Canceled) { // connection.withCause puts the reason in its place
		return forcedException("the connection is closing")
	}
	e := broker.AsError(err)
	return exceptionOfCode(e.Code, e.Message, method)
}

// exceptionOfCode converts a result code to an AMQP exception. Warren's own codes (600 and above)
// have no AMQP equivalent. They close the connection, because the client cannot know whether its
// request took effect.
func exceptionOfCode(code fsm.Code, message string, method amqp091.MethodID) *amqp091.Error {
	_, reason, _ := strings.Cut(message, " - ")
	switch {
	case code == broker.Overloaded:
		return amqp091.Errorf(amqp091.ResourceError, method, "%s", reason)
	case code >= 600:
		return forcedException(leaderChanged + ": " + reason)
	}
	return amqp091.Errorf(amqp091.Code(code), method, "%s", reason)
}
