package stomp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
)

// lingerTimeout lets a client read the last frame, which a reset for unread input could destroy.
const lingerTimeout = 2 * time.Second

// yieldEvery keeps a flood of frames that need no waiting from delaying other clients.
const yieldEvery = 512

// connection is the server side of one connection.
type connection struct {
	*frontend.Conn
	writer
	server  *Server
	answers answers
	leaving atomic.Bool // the client gets no more messages

	// These fields are constant after CONNECT.
	session   *frontend.Session
	channel   *frontend.Channel
	turnGroup string
	idInfix   string // between the consumer's tag and the delivery's in a message-id
	hasAckIDs bool   // a MESSAGE has the header "ack", which its ACK repeats as "id"

	// Only the reader uses these fields.
	reader       *frame.Reader
	bodyBytes    int         // held for the message that is being read
	destination  destination // of the last frame that had one
	confirms     bool        // a SEND has asked for a receipt
	transactions map[string]*transaction

	prefetch uint32 // of the channel, whose worker owns it

	mu            sync.Mutex               // guards the fields below
	subscriptions map[string]*subscription // by consumer tag
	temporary     int                      // those of temporary queues
	cumulative    cumulativeDeliveries
	declared      declarations
}

var (
	_ frontend.Selector      = (*connection)(nil)
	_ frontend.Explainer     = (*connection)(nil)
	_ frontend.ExpiryWatcher = (*connection)(nil)
)

func newConnection(s *Server, c *frontend.Conn) *connection {
	w := writer{c.Out, c.UsesWebSocket(), s.config.BinaryWebSocket}
	n := &connection{Conn: c, writer: w, server: s, answers: answers{writer: w}, reader: frame.NewReader(c, maxConnectBytes),
		transactions: map[string]*transaction{}, subscriptions: map[string]*subscription{}, cumulative: cumulativeDeliveries{}}
	c.BeforeRead = func() {
		c.ReportBuffered(n.reader.HeadBytes() + n.bodyBytes)
		c.MayIdle = c.MayIdle && n.reader.HeadBytes() == 0 // Next starts a frame anew
	}
	return n
}

func (n *connection) run() {
	f, connected := new(frame.Frame), false
	err := n.RunReader(func() (err error) {
		if !connected {
			err, connected = n.connect(f), true
		}
		for frames := 1; err == nil; frames++ {
			if frames%yieldEvery == 0 {
				runtime.Gosched()
			}
			err = n.next(f)
		}
		return err
	})
	n.close(err, receiptOf(f))
}

// next reads and handles one frame. A returned error closes the connection.
func (n *connection) next(f *frame.Frame) error {
	if freed := n.answers.full(); freed != nil {
		n.session.Flush()
		select {
		case <-freed:
		case <-n.Context().Done():
		}
	}
	n.bodyBytes, n.MayIdle = 0, true
	err := n.reader.Next(f)
	n.MayIdle = false
	if err == nil && f.Command != "SEND" {
		err = n.reader.SkipBody(maxHeadBytes)
	}
	if err != nil || !n.channel.IsOpen() || n.Context().Err() != nil {
		return cmp.Or(err, frontend.ErrInterrupted)
	}
	err = n.serve(f)
	r, ok := err.(*refusal)
	if !ok || r.closes {
		return err
	}
	if err := n.reader.SkipBody(int64(n.server.config.MaxMessage)); err != nil {
		return err
	}
	if t, _ := n.findTransaction(f); t != nil && f.Command != "BEGIN" {
		t.failure = cmp.Or(t.failure, r.detail)
	}
	n.warn("refused STOMP frame", r)
	n.answers.resolve(n.answers.add(answer{receipt: receiptOf(f)}), r)
	return nil
}

func (n *connection) serve(f *frame.Frame) error {
	switch f.Command {
	case "SEND":
		return n.publish(f)
	case "ACK", "NACK":
		return n.settle(f)
	case "SUBSCRIBE":
		return n.subscribe(f)
	case "UNSUBSCRIBE":
		return n.unsubscribe(f)
	case "BEGIN":
		return n.begin(f)
	case "COMMIT", "ABORT":
		return n.finish(f)
	case "DISCONNECT":
		return n.disconnect(f)
	}
	return refuse("Bad command", "The command %.40q is not one of SEND, SUBSCRIBE, UNSUBSCRIBE, ACK, NACK, BEGIN, COMMIT, "+
		"ABORT and DISCONNECT, which a connected client may send.", f.Command)
}

// do queues a frame's request, which must not use f. If the client wants a receipt, the request starts
// once the earlier frames are applied. It may send that receipt before it returns, by calling done.
// Its error closes the connection, unless that comes from refuse.
func (n *connection) do(f *frame.Frame, request func(ctx context.Context, done func()) error) {
	receipt := receiptOf(f)
	number := n.answers.add(answer{receipt: receipt})
	done := func() { n.answers.resolve(number, nil) }
	n.channel.Do(n.reader.HeadBytes(), func() (err error) {
		if receipt.Name != "" {
			err = n.channel.AwaitApplied()
		}
		if err != nil || !n.channel.IsOpen() {
			return err
		}
		if err = request(n.channel.Context(), done); err == nil {
			done()
		} else if r, ok := err.(*refusal); ok && !r.closes {
			n.warn("refused STOMP frame", r)
			n.answers.resolve(number, r)
			return nil
		}
		return attribute(err, receipt)
	})
}

// confirm answers a frame whose work the reader has already passed to the channel.
func (n *connection) confirm(f *frame.Frame) {
	if f.Has("receipt") {
		n.do(f, func(context.Context, func()) error { return nil })
	}
}

// disconnect handles DISCONNECT. While a client waits for its receipt, an alarm delays its earlier
// messages instead of dropping them.
func (n *connection) disconnect(f *frame.Frame) error {
	n.leaving.Store(true)
	if f.Has("receipt") {
		n.channel.Do(0, func() error { return cmp.Or(n.channel.AwaitApplied(), errDisconnected) })
		_, _ = io.Copy(io.Discard, n) // until that request or the client ends the connection
	}
	return errDisconnected
}

// close lets the frames so far take effect, releases the session, and then answers the last frame.
func (n *connection) close(cause error, receipt frame.Header) {
	disconnected := n.leaving.Swap(true)
	n.reader, n.BeforeRead, n.transactions = nil, nil, nil
	n.ReportBuffered(0)
	var channelErr, closeErr error
	if n.channel != nil {
		if r := cmp.Or(refusalOf(n.Failure()), refusalOf(cause)); r != nil {
			n.session.ReportUnread(r.summary)
		} else if !n.channel.IsOpen() && !disconnected {
			n.session.ReportUnread("a refused frame")
		}
		n.session.Drain(false)
		done := n.server.TakeTurn(context.Background(), n.turnGroup)
		closeErr = n.session.Close()
		done()
		channelErr = n.channel.TakeFailure()
	}
	if errors.Is(closeErr, frontend.ErrDropped) { // each such message still has its answer
		closeErr = nil
	}
	r := cmp.Or(refusalOf(n.Failure()), refusalOf(channelErr), refusalOf(attribute(cause, receipt)), refusalOf(closeErr))
	if r == nil && !n.answers.isEmpty() {
		r = fatal("Frames not applied", "The connection ended while frames were waiting. Repeat those that have no receipt.")
	}
	if r != nil {
		if !hasCode(n.Failure(), frontend.Forced) {
			n.warn("closed STOMP connection after an error", r)
		}
		n.sendError(r)
	} else if cause == errDisconnected && receipt.Name != "" {
		n.sendReceipt(answer{receipt: receipt})
	}
	n.Hangup(lingerTimeout)
}

// warn counts and logs a refusal.
func (n *connection) warn(event string, r *refusal) {
	n.CountRefusal()
	n.server.warning.Warn(n.server.config.Frontend.Logger, event, "peer", n.Peer(), "reason", r.detail)
}

// Blocked implements frontend.Handler. A client notices an alarm only by its missing receipts.
func (n *connection) Blocked(string) {}

// PublishError implements frontend.ChannelHandler.
func (n *connection) PublishError(err error) error { return attribute(err, frame.Header{}) }

// Failed implements frontend.ChannelHandler. The connection ends with its only channel.
func (n *connection) Failed(err error) {
	if r := refusalOf(err); r != nil {
		hard := *r
		hard.hard, err = true, &hard
	}
	n.channel.Abort(err)
}
