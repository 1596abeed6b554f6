package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
)

// Request publishes m like [Channel.Publish], and waits for the first reply until ctx ends. There
// is no default timeout. The reply needs no acknowledgement, and later replies are discarded.
//
// The responder calls [Delivery.Reply] or, with any other client, publishes to the queue that
// ReplyTo names and copies CorrelationID. Request replaces m.ReplyTo, and appends a unique suffix
// to m.CorrelationID, so requests may share that ID. The reply has the ID without the suffix.
//
// Request fails with [ErrReturned] as soon as the broker finds no queue for the request. It fails
// with [ErrOutcomeUnknown] if the reply queue is lost or its consumer is cancelled, and with
// [ErrClosed] if the channel or the connection closes. In these two cases, and if ctx ends, the
// request may still be processed. Set m.Expiration to limit how long it waits in its queue.
//
// The first request of a connection opens one more channel, and declares an exclusive queue whose
// name starts with "warren.gen-". The user needs the permissions configure and read for that name.
func (ch *Channel) Request(ctx context.Context, exchange, key string, m Message) (*Delivery, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	waiting, fail := context.WithCancel(ctx)
	defer fail()
	id, p := uniqueCorrelationID(m.CorrelationID), &pendingRequest{ch: ch, wake: fail}
	queue, err := ch.conn.addRequest(id, p)
	if err != nil {
		return nil, err
	}
	select {
	case <-queue.ready:
		request := m
		request.ReplyTo, request.CorrelationID, request.Mandatory = queue.name, id, true
		if _, err = ch.Publish(waiting, exchange, key, request); err == nil {
			<-waiting.Done()
		}
	case <-waiting.Done():
	}
	ch.conn.requests.remove(id, queue)
	switch {
	case p.reply != nil: // it may overtake the confirm
		p.reply.CorrelationID = m.CorrelationID
		return p.reply, nil
	case p.err != nil:
		return nil, p.err
	case err != nil:
		return nil, err
	}
	return nil, fmt.Errorf("no reply: %w", ctx.Err())
}

// uniqueCorrelationID appends a random suffix to own, which it shortens if the ID would exceed the
// 255 bytes of a property.
func uniqueCorrelationID(own string) string {
	suffix := rand.Text()
	if own == "" {
		return suffix
	}
	if limit := 255 - len(suffix) - 1; len(own) > limit {
		own = strings.ToValidUTF8(own[:limit], "")
	}
	return own + "." + suffix
}

// Reply publishes m to the queue, direct reply-to address or AMQP 1.0 exchange address in d.ReplyTo,
// with the CorrelationID of d, and waits for the broker's confirm. It does not acknowledge d. For a
// queue, the user needs the write permission for the default exchange.
//
// If the requester is gone, the reply is dropped and Reply returns nil, because processing the
// request again would not help. Reply returns [ErrPreconditionFailed] if d has no ReplyTo, and
// otherwise fails like [Channel.Publish].
func (d *Delivery) Reply(ctx context.Context, m Message) error {
	switch {
	case d.ReplyTo == "":
		return fmt.Errorf("%w: cannot reply to a message without ReplyTo; send it with Request", ErrPreconditionFailed)
	case d.ch == nil:
		return fmt.Errorf("%w: cannot reply to a delivery that no channel has received", ErrPreconditionFailed)
	}
	if d.CorrelationID != "" {
		m.CorrelationID = d.CorrelationID
	}
	m.Mandatory, m.AllowUnroutable = false, true
	exchange, key := replyTarget(d.ReplyTo)
	_, err := d.ch.Publish(ctx, exchange, key, m)
	return err
}

// replyTarget returns where to publish a reply. ReplyTo names a queue, unless an AMQP 1.0 client
// has set it to the address of an exchange.
func replyTarget(replyTo string) (exchange, key string) {
	address, ok := strings.CutPrefix(replyTo, "/exchanges/")
	exchange, key, _ = strings.Cut(address, "/")
	exchange, exchangeErr := url.PathUnescape(exchange)
	key, keyErr := url.PathUnescape(key)
	if !ok || exchangeErr != nil || keyErr != nil {
		return "", replyTo
	}
	return exchange, key
}

// requests matches the replies of a connection with the calls of Channel.Request. The zero value is
// ready for use. Connection.mu may be held while acquiring mu, but not the other way round.
type requests struct {
	mu    sync.Mutex
	queue *replyQueue // the latest one; nil before the first request
}

// A replyQueue is an exclusive queue with its consumer, and the goroutine that serves them. It has
// a channel of its own, so the application's Qos does not apply.
type replyQueue struct {
	ready    chan struct{} // closed once the consumer has started
	released chan struct{} // closed once the goroutine has deleted the queue and closed the channel

	// The fields below are guarded by requests.mu.
	name    string                     // set before ready is closed, and constant afterwards
	pending map[string]*pendingRequest // by correlation ID; nil once the queue has ended
}

// A pendingRequest is a call of Channel.Request. Its outcome is constant once it is no longer in
// replyQueue.pending.
type pendingRequest struct {
	ch    *Channel
	wake  context.CancelFunc
	reply *Delivery
	err   error
}

// addRequest registers a request with the reply queue, which it starts if there is none.
func (c *Connection) addRequest(id string, p *pendingRequest) (*replyQueue, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closing || p.ch.closed {
		return nil, c.closedError()
	}
	r := &c.requests
	r.mu.Lock()
	defer r.mu.Unlock()
	if previous := r.queue; previous == nil || previous.pending == nil {
		q := &replyQueue{ready: make(chan struct{}), released: make(chan struct{}), pending: map[string]*pendingRequest{}}
		r.queue = q
		c.wg.Go(func() {
			if previous != nil { // its channel and queue still count towards the user's limits
				<-previous.released
			}
			c.serveReplies(q)
		})
	}
	r.queue.pending[id] = p
	return r.queue, nil
}

// serveReplies runs q until its consumer or the connection ends. It uses the connection's context,
// so that a caller that gives up does not affect the others.
func (c *Connection) serveReplies(q *replyQueue) {
	defer close(q.released)
	ch, err := c.Channel(c.ctx)
	if err != nil {
		c.endReplies(q, fmt.Errorf("cannot open a channel for replies: %w", err))
		return
	}
	defer ch.Close(c.ctx)
	// The queue is not auto-delete, because it must outlive its consumer during a reconnection.
	declaration := Queue{Exclusive: true, Arguments: map[string]any{"x-queue-type": "classic"}}
	state, err := ch.DeclareQueue(c.ctx, declaration)
	if errors.Is(err, ErrResourceLocked) { // it was resent, and the previous network connection owns that name
		state, err = ch.DeclareQueue(c.ctx, declaration)
	}
	if err != nil {
		c.endReplies(q, fmt.Errorf("cannot declare the reply queue: %w", err))
		return
	}
	c.endReplies(q, c.receiveReplies(q, ch, state.Name))
	if _, err := ch.DeleteQueue(c.ctx, state.Name, false, false); err != nil {
		c.mu.Lock()
		c.topology.forgetQueue(state.Name) // the broker deletes it with the connection
		c.mu.Unlock()
	}
}

// receiveReplies consumes the queue, and returns the reason why it cannot continue.
func (c *Connection) receiveReplies(q *replyQueue, ch *Channel, name string) error {
	consumer, err := ch.Consume(c.ctx, name, ConsumeOptions{AutoAck: true})
	if err != nil {
		return fmt.Errorf("cannot consume the reply queue: %w", err)
	}
	r := &c.requests
	r.mu.Lock()
	q.name = name
	r.mu.Unlock()
	close(q.ready)
	for d, err := range consumer.All(c.ctx) {
		if err != nil {
			consumer.end(err) // stops its goroutine if only the context has ended
			break
		}
		r.mu.Lock()
		q.finish(d.CorrelationID, d, nil)
		r.mu.Unlock()
	}
	return fmt.Errorf("%w: the consumer of the reply queue ended: %w", ErrOutcomeUnknown, consumer.Err())
}

// endReplies fails the requests that wait on q, so that the next request starts a new queue.
func (c *Connection) endReplies(q *replyQueue, err error) {
	c.mu.Lock()
	if c.closing {
		err = c.closedError()
	}
	c.mu.Unlock()
	c.requests.mu.Lock()
	defer c.requests.mu.Unlock()
	for id := range q.pending {
		q.finish(id, nil, err)
	}
	q.pending = nil
}

// finish gives a request its outcome, unless it has one or its caller has given up. The caller
// holds requests.mu.
func (q *replyQueue) finish(id string, reply *Delivery, err error) {
	if p := q.pending[id]; p != nil {
		delete(q.pending, id)
		p.reply, p.err = reply, err
		p.wake()
	}
}

func (r *requests) remove(id string, q *replyQueue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(q.pending, id)
}

// queueLost reports that a queue was lost and has been declared again, empty. If that is the reply
// queue, the waiting requests fail, because their replies may have been dropped.
func (r *requests) queueLost(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.queue; q != nil && q.name == name {
		err := fmt.Errorf("%w: the reply queue was lost during a reconnection", ErrOutcomeUnknown)
		for id := range q.pending {
			q.finish(id, nil, err)
		}
	}
}

// channelClosed fails the requests that were made on ch, which must already be marked as closed.
func (r *requests) channelClosed(ch *Channel) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.queue; q != nil {
		for id, p := range q.pending {
			if p.ch == ch {
				q.finish(id, nil, ErrClosed)
			}
		}
	}
}
