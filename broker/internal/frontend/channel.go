package frontend

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// ChannelHandler is a protocol's side of a channel. The restrictions of [Handler] apply.
type ChannelHandler interface {
	// Confirm reports the outcome of a publish whose token is not 0. The code is fsm.OK once a
	// majority has fsynced the message, or fsm.QueueFull. Any other refusal fails the channel.
	Confirm(token uint64, code fsm.Code, routed bool)
	// PublishError converts the refusal of a publish to the protocol's error.
	PublishError(err error) error
	// Failed reports, once and after the confirms of all accepted publishes, that a [ScopedError]
	// has closed the channel. Its number stays in use until [Channel.Remove].
	Failed(err error)
}

// Explainer is a ChannelHandler whose protocol can tell a client which limit its message exceeded.
type Explainer interface {
	// Refused replaces Confirm for fsm.QueueFull.
	Refused(token uint64, reason string)
}

// Channel is an ordered sequence of requests, with its own consumers and delivery tags. The methods
// of Topology and Consumers are called from requests; see [Channel.Do].
type Channel struct {
	Topology
	Consumers

	number   uint32
	session  *Session
	backend  backendChannel
	handler  ChannelHandler
	requests *broker.Requests
	context  context.Context
	cancel   context.CancelFunc

	// publishing is the context of the operations that an alarm can block. It is cancelled when the
	// channel closes, or earlier to abandon them.
	publishing     context.Context
	stopPublishing context.CancelFunc // the reader replaces it, with both Session.mu and mu

	// Only the reader uses these fields.
	tx        *Transaction  // nil unless the channel is transactional
	closeDone chan struct{} // nil until Close; closed once that request has run

	interrupted    atomic.Bool  // see Interrupt
	txBytes        atomic.Int64 // bytes buffered in open transactions
	dropped        atomic.Int64 // publishes without confirms whose loss the client has not been told of
	pendingReturns atomic.Int32 // publishes with Message.Return that await their result
	uploads        uploads
	refusedUpload  atomic.Uint64 // the last one that traces were told of
	settlements    queuedSettlements

	state   atomic.Uint32 // only advances
	mu      sync.Mutex    // makes state and failure change together
	failure error
}

// IsFree reports whether a channel number can be opened. If the client has closed that channel, it
// first waits for the close, or returns [ErrInterrupted].
func (s *Session) IsFree(number uint32) (bool, error) {
	if old := s.Channel(number); old != nil && old.closeDone != nil {
		select {
		case <-old.closeDone:
		case <-s.conn.context.Done():
			return false, ErrInterrupted
		}
	}
	return s.Channel(number) == nil, nil
}

// OpenChannel opens a channel with a free number.
func (s *Session) OpenChannel(number uint32, h ChannelHandler) (*Channel, error) {
	b, err := s.backend.openChannel(number)
	if err != nil {
		return nil, err
	}
	c := &Channel{Topology: b.topology(), Consumers: b, number: number, session: s, backend: b, handler: h,
		requests: s.conn.NewRequests()}
	c.context, c.cancel = context.WithCancel(s.conn.context)
	c.publishing, c.stopPublishing = context.WithCancel(s.conn.context) // a child would cost c.context a map
	s.mu.Lock()
	defer s.mu.Unlock()
	s.channels.Set(number, c)
	return c, nil
}

// Handler returns the handler that the channel was opened with. Any goroutine may call it.
func (c *Channel) Handler() ChannelHandler { return c.handler }

// Context returns the context for requests, which may call it. It ends when the channel closes.
func (c *Channel) Context() context.Context { return c.context }

// Do runs a request on the channel's worker, after the earlier requests and publishes, unless the
// channel fails first. bytes is the memory that it retains until then. Do blocks while too much is
// queued.
func (c *Channel) Do(bytes int, request func() error) {
	c.session.Flush()
	c.enqueue(bytes, request, func() {})
}

// DoLater is like Do, but does not block, and any goroutine may call it. The reader's next requests
// may overtake it.
func (c *Channel) DoLater(request func() error) {
	c.session.conn.Go(func() { c.enqueue(0, request, func() {}) })
}

// DoQuick is like Do for a request that does not wait for the log, and so can run on the reader if
// the channel is idle. It also follows the returns of earlier publishes. A returned error ends the
// connection.
func (c *Channel) DoQuick(bytes int, request func() error) error {
	c.session.Flush()
	if c.pendingReturns.Load() == 0 {
		return c.runOrEnqueue(bytes, request)
	}
	c.Do(bytes, func() error {
		if err := c.AwaitReturns(); err != nil {
			return err
		}
		return request()
	})
	return nil
}

// AwaitIdle waits until the channel's queued requests, including its close, have run.
func (c *Channel) AwaitIdle() { c.requests.Rest() }

// AwaitReturns lets a request wait until each earlier publish with Message.Return has a result.
func (c *Channel) AwaitReturns() error {
	if c.pendingReturns.Load() == 0 {
		return nil
	}
	return c.AwaitApplied()
}

// AwaitApplied lets a request wait until the earlier publishes and settlements have their results.
func (c *Channel) AwaitApplied() error { return c.session.backend.Settled(c.context) }

// enqueue queues a request, and calls then after it has run or been skipped.
func (c *Channel) enqueue(bytes int, request func() error, then func()) {
	c.requests.Do(bytes, func() {
		defer then()
		if c.hasFailed() {
			return
		}
		err := request()
		c.handleError(err)
		// Later requests may depend on one that the end of the connection has interrupted.
		if err != nil && c.context.Err() != nil {
			c.session.interrupted.Store(true)
			c.markFailed(err)
		}
	})
}

// runOrEnqueue runs a request now if the channel is idle. A returned error ends the connection.
func (c *Channel) runOrEnqueue(bytes int, request func() error) error {
	if c.requests.Busy() {
		c.enqueue(bytes, request, func() {})
		return nil
	}
	return c.runNow(request)
}

// runNow runs a request of an idle channel. A returned error ends the connection.
func (c *Channel) runNow(request func() error) error {
	if c.hasFailed() { // the last queued request has just failed
		return nil
	}
	err := request()
	if err == nil || errors.Is(err, context.Canceled) {
		return nil
	}
	if endsConnection(err) {
		return err
	}
	c.Fail(err)
	return nil
}

// handleError ends the channel or the connection if a request failed. It must run in order with the
// channel's requests.
func (c *Channel) handleError(err error) {
	switch s := c.session; {
	case err == nil || errors.Is(err, context.Canceled):
	case endsConnection(err):
		s.interrupted.Store(true)
		s.conn.interrupt(err)
	case s.hasEnded(): // the likely cause: the session has lost its deliveries and consumers
		s.interrupted.Store(true)
		s.conn.interrupt(s.endError())
		c.markFailed(err)
	case c.markFailed(err):
		c.closeFailed()
	}
}
