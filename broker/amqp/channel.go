package amqp

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/netio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// channel is an AMQP channel, from channel.open until its number can be reused. Requests that wait
// for the Raft log run in order on a goroutine of the channel (its worker), and later requests
// queue behind them.
type channel struct {
	sessionChannel
	number     uint16
	connection *connection
	requests   *broker.Requests
	context    context.Context // cancelled when the channel closes
	cancel     context.CancelFunc

	// publishing is the context for operations that a memory or disk alarm can block, such as
	// publishes and commits. It is cancelled when the channel closes, or earlier to abandon those
	// operations.
	publishing     context.Context
	stopPublishing context.CancelFunc

	// Only the connection's reader goroutine uses these fields.
	incoming   incoming // the message being received
	confirming bool
	published  uint64        // number of publishes since confirm.select
	tx         *transaction  // nil unless the channel is transactional
	closeDone  chan struct{} // nil until the client sends channel.close; closed once that request has been handled

	txBytes          atomic.Int64 // bytes buffered in the open transaction
	pendingMandatory atomic.Int32 // mandatory publishes that await their result

	lastQueue   string // name of the last declared queue; accessed only by the goroutine that runs the channel's requests
	confirms    confirms
	uploads     uploads
	settlements queuedSettlements

	state atomic.Uint32 // one of the state constants; it only advances to later states
	// closeSent is true once channel.close or close-ok is in the write buffer. No further frame may
	// be sent on the channel. It is guarded by the lock of the connection's write buffer.
	closeSent bool

	mu              sync.Mutex
	failure         *amqp091.Error // the exception that closes the channel; guarded by mu
	deleting        bool           // a queue.delete is in progress; guarded by mu
	deferredCancels []string       // consumers whose basic.cancel is sent after the queue.delete reply; guarded by mu
}

// state is a stage in the life cycle of a channel.
type state uint32

const (
	stateOpen state = iota
	// stateDraining means that the client sent channel.close or an invalid request. New frames are
	// discarded, but earlier requests still run.
	stateDraining
	// stateFailing means that a channel exception was raised. New frames and queued requests are
	// discarded, and channel.close is about to be sent.
	stateFailing
	// stateClosing means that the server sent channel.close or close-ok. Frames are discarded until
	// the client replies.
	stateClosing
)

// openChannel handles channel.open.
func (n *connection) openChannel(number uint16) error {
	if old := n.findChannel(number); old != nil {
		if old.closeDone != nil {
			select { // the client reopened the channel without waiting for close-ok
			case <-old.closeDone:
			case <-n.context.Done():
				return netio.ErrInterrupted
			}
		}
		if n.findChannel(number) != nil {
			return amqp091.Errorf(amqp091.ChannelError, amqp091.ChannelOpenID, "second 'channel.open' seen")
		}
	}
	n.mu.Lock()
	count := len(n.channels)
	n.mu.Unlock()
	if count >= n.channelMax {
		return amqp091.Errorf(amqp091.NotAllowed, 0, "number of channels opened (%d) has reached the negotiated channel_max (%d)", count, n.channelMax)
	}
	b, err := n.session.openChannel(uint32(number))
	if err != nil {
		return exceptionOf(err, amqp091.ChannelOpenID)
	}
	c := &channel{sessionChannel: b, number: number, connection: n, requests: broker.NewRequests(&n.work, n.waiting, n.waitForCapacity)}
	c.context, c.cancel = context.WithCancel(n.context)
	c.publishing, c.stopPublishing = context.WithCancel(c.context)
	c.confirms.channel = c
	n.mu.Lock()
	n.channels[number] = c
	n.mu.Unlock()
	n.send(number, &amqp091.ChannelOpenOk{})
	return nil
}

func (c *channel) is(s state) bool { return state(c.state.Load()) == s }

// enter advances the channel to state s. It returns false if the channel is already in s or a later
// state.
func (c *channel) enter(s state) bool {
	for {
		now := c.state.Load()
		if state(now) >= s {
			return false
		}
		if c.state.CompareAndSwap(now, uint32(s)) {
			return true
		}
	}
}

// markFailed records the exception that closes the channel. It returns false if the channel has
// already failed or closed.
func (c *channel) markFailed(x *amqp091.Error) bool {
	c.mu.Lock() // the lock makes the state and c.failure change together for c.close, which reads both
	defer c.mu.Unlock()
	if !c.enter(stateFailing) {
		return false
	}
	c.failure = x
	c.abortBlockedPublishes()
	return true
}

// enqueue schedules a request to run after all earlier requests of the channel. The bytes argument
// is the memory that the request retains while queued. The request is skipped if the channel fails
// first.
func (c *channel) enqueue(bytes int, request func() error) { c.enqueueThen(bytes, request, func() {}) }

// enqueueThen queues a request as enqueue does, and calls the then function after the request has
// run or been skipped.
func (c *channel) enqueueThen(bytes int, request func() error, then func()) {
	c.requests.Do(bytes, func() {
		defer then()
		if c.hasFailed() {
			return
		}
		err := request()
		// Later requests may depend on one that the end of the connection has interrupted.
		if c.handleError(err); err != nil && c.context.Err() != nil {
			c.connection.interrupted.Store(true)
			c.markFailed(exceptionOf(err, 0))
		}
	})
}

// hasFailed reports whether the channel runs no more requests.
func (c *channel) hasFailed() bool { return state(c.state.Load()) >= stateFailing }

// runOrEnqueue runs a request immediately if no earlier request of the channel is queued or
// running, and enqueues it otherwise. A returned error closes the connection.
func (c *channel) runOrEnqueue(bytes int, request func() error) error {
	if c.requests.Busy() {
		c.enqueue(bytes, request)
		return nil
	}
	if c.hasFailed() { // the last queued request has just failed
		return nil
	}
	var x *amqp091.Error
	switch err := request(); {
	case err == nil || errors.Is(err, context.Canceled):
		return nil
	case !errors.As(err, &x):
		return exceptionOf(err, 0)
	case x.Hard():
		return x
	}
	c.fail(x)
	return nil
}

// runAfterReturns is like runOrEnqueue for a request that has a reply. It ensures that basic.return
// for earlier mandatory publishes is sent before the reply.
func (c *channel) runAfterReturns(bytes int, request func() error) error {
	if c.pendingMandatory.Load() == 0 {
		return c.runOrEnqueue(bytes, request)
	}
	c.enqueue(bytes, func() error {
		if err := c.awaitReturns(); err != nil {
			return err
		}
		return request()
	})
	return nil
}

// awaitReturns waits until every mandatory publish has a result and any basic.return is in the
// write buffer.
func (c *channel) awaitReturns() error {
	if c.pendingMandatory.Load() == 0 {
		return nil
	}
	return c.connection.session.Settled(c.context)
}

// handleError closes the channel or the connection if a request failed. It must run in order with
// the channel's requests.
func (c *channel) handleError(err error) {
	var x *amqp091.Error
	switch {
	case err == nil || errors.Is(err, context.Canceled):
	case !errors.As(err, &x) || x.Hard():
		c.connection.interrupted.Store(true)
		c.connection.raise(exceptionOf(err, 0))
	case c.connection.sessionEnded(): // the likely cause: the session has lost its deliveries and consumers
		c.connection.interrupted.Store(true)
		c.connection.raise(c.connection.endException())
		c.markFailed(x)
	default:
		if c.markFailed(x) {
			c.close()
		}
	}
}

// fail closes the channel for a channel-level exception that was detected while reading frames.
// Requests received earlier run first.
func (c *channel) fail(x *amqp091.Error) {
	c.connection.flush()
	c.stopAccepting()
	c.requests.Do(0, func() { c.handleError(x) })
}

// stopAccepting makes the channel discard further frames. Requests already received still run.
func (c *channel) stopAccepting() {
	c.enter(stateDraining)
	c.discardMessage()
	c.abortBlockedPublishes()
}

// abortBlockedPublishes abandons a closing channel's publishes if a memory or disk alarm blocks
// them, so that the close does not wait for the alarm to clear. Other earlier requests still run.
func (c *channel) abortBlockedPublishes() {
	if c.connection.backend.Blocked() { // if an alarm starts later, the connection's watch goroutine aborts them
		c.stopPublishing()
	}
}

// failAsync closes the channel with an exception without blocking the caller.
func (c *channel) failAsync(x *amqp091.Error) {
	if x.Hard() {
		c.connection.raise(x)
		return
	}
	if c.markFailed(x) {
		c.connection.spawn(func() { c.requests.Do(0, c.close) })
	}
}

// close sends channel.close for a failed channel, at most once and after the confirms of all
// accepted publishes. It requeues unacknowledged deliveries without waiting for close-ok. It must
// run in order with the channel's requests.
func (c *channel) close() {
	n := c.connection
	c.mu.Lock()
	x, due := c.failure, c.is(stateFailing)
	c.mu.Unlock()
	if !due {
		return
	}
	c.sessionChannel.Close()
	c.releaseTransactionBytes()
	c.abandonUploads()
	if n.awaitApplied() { // otherwise the connection is closing
		c.sendFailure(x)
	}
}

// sendFailure sends channel.close with an exception, unless the channel's last method has been sent.
func (c *channel) sendFailure(x *amqp091.Error) {
	if !c.enter(stateClosing) {
		return
	}
	n := c.connection
	n.server.log.Debug("closed AMQP channel with an exception", "peer", n.peerAddr(), "channel", c.number, "code", uint16(x.Code), "reason", x.Text)
	n.server.broker.Refused()
	m := amqp091.ChannelClose{ReplyCode: uint16(x.Code), ReplyText: x.ReplyText(), Cause: x.Cause}
	c.sendFinal(&m)
}

// handleClose handles the client's channel.close after all earlier requests, and frees the channel
// number before it sends close-ok. If an earlier request fails, the server sends its own
// channel.close first, which the client must answer as in a simultaneous close.
func (c *channel) handleClose() {
	n := c.connection
	c.stopAccepting()
	c.closeDone = make(chan struct{})
	c.requests.Do(0, func() {
		defer close(c.closeDone)
		c.sessionChannel.Close()
		c.releaseTransactionBytes()
		c.abandonUploads()
		// Waiting for earlier requests to be applied fails if the connection is closing. Send no
		// close-ok in that case, because it would wrongly imply that they were all applied.
		if !n.awaitApplied() {
			return
		}
		if !c.state.CompareAndSwap(uint32(stateDraining), uint32(stateClosing)) {
			c.close()
			n.send(c.number, &amqp091.ChannelCloseOk{})
			return
		}
		c.cancel()
		n.removeChannel(c)
		c.sendFinal(&amqp091.ChannelCloseOk{})
	})
}

// sendFinal sends the last method of the channel, channel.close or close-ok, after any pending
// confirms.
func (c *channel) sendFinal(m amqp091.Method) {
	c.connection.out.AppendBehind(func(b []byte) []byte {
		c.closeSent = true
		return m.AppendFrame(b, c.number)
	})
}

// send appends a method to the write buffer, unless the server has already sent channel.close or
// close-ok. Clients treat a frame on a closed channel as a connection error.
func (c *channel) send(m amqp091.Method) {
	c.append(func(b []byte) []byte { return m.AppendFrame(b, c.number) })
}

// append calls add to encode frames into the write buffer, such as a method with its content. It
// does nothing if the server has already sent channel.close or close-ok.
func (c *channel) append(add func(b []byte) []byte) {
	c.connection.out.Append(func(b []byte) []byte {
		if c.closeSent {
			return b
		}
		return add(b)
	})
}

// removeChannel frees the channel's number for reuse.
func (n *connection) removeChannel(c *channel) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.channels[c.number] == c {
		delete(n.channels, c.number)
	}
}

// findChannel returns the channel with the given number, or nil if there is none.
func (n *connection) findChannel(number uint16) *channel {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.channels[number]
}
