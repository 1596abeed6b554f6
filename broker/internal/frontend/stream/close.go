package stream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

const (
	// arrivedTimeout is how long a closing connection reads before its client learns of the end.
	arrivedTimeout = 20 * time.Millisecond
	// lingerTimeout is how long the client then has to store its last offsets, and to close its socket.
	lingerTimeout = 2 * time.Second
	// resultTimeout limits each wait of a closing connection for the leader.
	resultTimeout = 10 * time.Second
)

// CloseSoon implements frontend.StreamWatcher.
func (n *connection) CloseSoon(reason string) { n.ForceClose(reason) }

// close lets the frames so far take effect, and then releases the session. A group's next member thus
// finds the offsets that this client has stored. last is the frame that was read last.
//
// Clients take a Close as final, and reconnect only if their socket just ends. A Close therefore answers
// only a frame that is malformed or too large, and other reasons are only logged.
func (n *connection) close(cause error, last *frame.Request) {
	n.BeforeRead = nil
	n.ReportBuffered(0)
	asked, r := cause == errClosed && last.Key == frame.Close, closeOf(cause)
	if n.channel != nil {
		unfinished := n.finishWork()
		r = cmp.Or(closeOf(n.Failure()), closeOf(n.channel.TakeFailure()), closeOf(n.offsets.failure()), r, unfinished)
	} else if n.greeted && n.identity == nil && errors.Is(cause, frontend.ErrInterrupted) {
		n.refuseLogin(last)
	}
	if r != nil {
		n.reportClose(r)
	}
	linger := lingerTimeout
	if r != nil && n.channel != nil && !asked && !errors.Is(cause, frame.ErrTooLarge) {
		n.readLastOffsets(arrivedTimeout)
		n.CloseOutput()
		n.readLastOffsets(lingerTimeout)
		linger = 0
	}
	if n.session != nil {
		_ = n.session.Close() // or else a leader cleans up
	}
	if asked && r == nil {
		n.answer(last, frame.OK, nil)
	}
	n.Hangup(linger)
}

func (n *connection) reportClose(r *refusal) {
	if r.code == frame.StreamUnavailable {
		n.server.closes.Info(n.server.config.Frontend.Logger, "closed a stream connection", "peer", n.Peer(), "reason", r.reason)
	} else {
		n.warn("closed a stream connection after an error", r)
	}
	if n.session != nil {
		n.session.ReportUnread("an error or a shutdown")
	}
	if r.code == frame.UnknownFrame || r.code == frame.FrameTooLarge {
		n.Out.Append(func(b []byte) []byte { return frame.AppendClose(b, r.code, r.reason) })
	}
}

// refuseLogin continues an interrupted handshake up to the first answer that can report an error.
// RabbitMQ's client for Go would otherwise wait for the mechanisms forever. r is the last frame, which has
// not been served.
func (n *connection) refuseLogin(r *frame.Request) {
	n.ResumeReads(lingerTimeout)
	if r.Key == 0 && n.read(r) != nil {
		return
	}
	if r.Key == frame.SaslHandshake && (n.handshake(r) != nil || n.read(r) != nil) {
		return
	}
	if r.Key == frame.SaslAuthenticate {
		n.answer(r, frame.InternalError, nil)
	}
}

// finishWork stops the deliveries, and waits for the results of the publishes and offsets so far.
// It returns nil unless offsets may not be stored.
func (n *connection) finishWork() *refusal {
	for _, s := range n.listSubscriptions() {
		s.stop()
	}
	n.session.Drain(false)
	n.turn <- struct{}{} // no stream is being dropped, or will be
	for _, p := range n.publishers {
		p.stopWatching()
	}
	ctx, cancel := context.WithTimeout(context.Background(), resultTimeout)
	defer cancel()
	_ = n.session.AwaitResults(ctx) // the client repeats what has no confirm
	if n.offsets.flush(ctx) != nil {
		return refuse(frame.StreamUnavailable, "the last offsets may not have been stored")
	}
	return nil
}

// readLastOffsets stores the offsets that arrive until the client closes or the timeout expires.
func (n *connection) readLastOffsets(timeout time.Duration) {
	n.ResumeReads(timeout)
	for r := new(frame.Request); n.read(r) == nil && r.Key&^frame.Response != frame.Close; {
		if r.Key == frame.StoreOffset {
			n.storeOffset(r)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), resultTimeout)
	defer cancel()
	_ = n.offsets.flush(ctx)
}
