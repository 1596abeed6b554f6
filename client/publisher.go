package client

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// Headers that name a delayed message by an ID, which is a string or an integer. The header x-delay
// delays a message, as does the header that a queue's deliver-at-header policy names.
//
// A replacement or cancellation must have the same exchange, routing key, CC and BCC keys and UserID
// as the waiting message. Both need feature level 24, and both work in a transaction.
const (
	// DelayIDHeader makes a delayed message replace the waiting one with the same ID, if there is one.
	DelayIDHeader = "x-delay-id"
	// DelayCancelHeader makes a publish remove the waiting message with the given ID, instead of being
	// stored. If there is none, [Confirmation.Routed] is 0, and a mandatory publish fails with
	// [ErrReturned].
	DelayCancelHeader = "x-delay-cancel"
)

// A Message is a body with its AMQP properties. Properties with a zero value are not sent.
//
// A header value may have a type that [native.Table] lists, or be a named boolean, number or string,
// a slice, an array, a map with string keys, or a pointer to one of these. Consumers receive the
// types of [native.Table], so a []string arrives as a []any. A [time.Duration] is sent as
// milliseconds, rounded up. The header x-delay also takes text for [time.ParseDuration], such as
// "30s"; text with another unit fails with [ErrPreconditionFailed].
//
// Arguments and policy definitions take the same types. There, a duration is converted to the unit
// of its setting, and refused if the setting is not a time.
type Message struct {
	ContentType     string         // MIME type of the body
	ContentEncoding string         // encoding of the body, such as gzip
	Headers         map[string]any // application headers
	Priority        uint8          // higher values are delivered first by a priority queue
	CorrelationID   string         // relates a reply to its request
	ReplyTo         string         // address for replies
	Expiration      string         // TTL, such as "5s" or "5000"; consumers receive milliseconds
	MessageID       string         // if empty, a Delivery has an ID assigned by the broker
	Timestamp       time.Time      // truncated to whole seconds
	Type            string         // application-defined message type
	UserID          string         // if set, must be the user that is logged in
	AppID           string         // name of the publishing application
	Body            []byte         // the payload
	// Mandatory makes a publish fail with [ErrReturned] if the message is not routed to any queue.
	// That is the default for the exchange "", except for a direct reply or a cancellation.
	Mandatory bool
	// AllowUnroutable lets a publish to the exchange "" succeed although its queue does not exist.
	// The broker then drops the message. Mandatory takes precedence.
	AllowUnroutable bool
	// Transient allows the broker to drop the message after the whole cluster has been down. By
	// default messages are persistent. A received message is transient unless its publisher set
	// delivery mode 2, although quorum queues and streams keep it anyway.
	Transient bool
}

func (m *Message) properties(b []byte) ([]byte, error) {
	p := native.Properties{ContentType: m.ContentType, ContentEncoding: m.ContentEncoding, Headers: m.Headers,
		DeliveryMode: native.Persistent, Priority: m.Priority, CorrelationID: m.CorrelationID, ReplyTo: m.ReplyTo,
		Expiration: m.Expiration, MessageID: m.MessageID, Timestamp: m.Timestamp, Type: m.Type, UserID: m.UserID, AppID: m.AppID}
	if m.Transient {
		p.DeliveryMode = native.Transient
	}
	return encodeProperties(b, &p)
}

// needsQueue reports whether a publish of m fails if it reaches no queue. The client decides that
// from the count in the confirm, so that the broker need not return the body.
func (m *Message) needsQueue(exchange, key string) bool {
	if m.Mandatory || m.AllowUnroutable || exchange != "" {
		return m.Mandatory
	}
	_, cancels := m.Headers[DelayCancelHeader]
	return !cancels && !isReply(exchange, key)
}

// Confirmation is the broker's confirm of a publish.
type Confirmation struct {
	Routed    uint32 // number of queues that the message was routed to
	Duplicate bool   // the client resent the message, and the broker already had it
}

// A Confirm is the pending result of [Channel.PublishAsync]. It is safe for concurrent use.
type Confirm struct {
	done   chan struct{}
	result Confirmation
	err    error

	conn          *Connection
	read          bool // the application has the error, or is in Publish; see unreadFailures
	exchange, key string
	channel       uint32
	needsQueue    bool
	sent          bool
	resent        bool // the publish was also sent before a reconnection, and may have taken effect then
	// The request IDs of the body's parts are above upload and at most lastPart.
	upload, lastPart uint64
	outbound
}

// Done returns a channel that is closed when the publish has been confirmed or has failed.
// [Confirm.Wait] then returns the result without blocking.
func (f *Confirm) Done() <-chan struct{} { return f.done }

// Wait blocks until the publish is confirmed or fails, and returns the same results as
// [Channel.Publish]. If ctx ends first, Wait returns the context's error; the publish is not
// cancelled, and Wait may be called again.
func (f *Confirm) Wait(ctx context.Context) (Confirmation, error) {
	select {
	case <-f.done:
		if f.err != nil {
			f.conn.mu.Lock()
			f.conn.pub.unread.remove(f)
			f.conn.mu.Unlock()
		}
		return f.result, f.err
	case <-ctx.Done():
		return Confirmation{}, ctx.Err()
	}
}

// window holds the unconfirmed publishes in sequence order. It limits the distance between the
// oldest unconfirmed sequence number and the newest, because the broker detects duplicates only
// within such a range. It is guarded by the Connection's mu.
type window struct {
	ring  []*Confirm // publishes, indexed by sequence number minus first; nil once confirmed
	first uint64     // sequence of ring[0]; sequences start at 1
	bytes int        // total size of the unconfirmed frames
	count int        // number of unconfirmed publishes

	waiting                 []*waiter // publishes waiting for capacity, oldest first
	reserved, reservedBytes int       // capacity granted to waiting publishes but not yet used

	inFlightBytes int  // bytes sent to the broker but not yet answered
	paused        bool // sending is paused until inFlightBytes falls to half of the limit

	transactions []uint64 // request IDs of transactions that are not fully sent

	unread unreadFailures

	progress   chan struct{}
	hasWaiters bool // a goroutine waits for the progress channel to be closed
}

func (w *window) full(o *options, size int) bool {
	return len(w.ring)+w.reserved >= o.windowCount || w.count+w.reserved > 0 && w.bytes+w.reservedBytes+size > o.windowBytes
}

func (w *window) release(f *Confirm) {
	w.count--
	w.bytes -= len(f.frame)
	f.frame = nil
	for len(w.ring) > 0 && w.ring[0] == nil {
		w.ring = w.ring[1:]
		w.first++
	}
	w.wakeWaiters()
}

func (w *window) wakeWaiters() {
	if w.hasWaiters {
		close(w.progress)
		w.progress, w.hasWaiters = make(chan struct{}), false
	}
}

// send queues for writing the unsent publishes with a sequence number less than the argument
// before, as far as maxInFlightBytes allows.
func (w *window) send(l *link, before uint64) {
	for ; l.nextSeq < min(before, w.first+uint64(len(w.ring))); l.nextSeq++ {
		if f := w.ring[l.nextSeq-w.first]; f != nil {
			if !w.push(l, &f.outbound) {
				return
			}
			f.resent = f.resent || f.sent
			f.sent = true
		}
	}
}

// failSent fails the sent publishes that must not be resent. Without deduplication, that is all of
// them. With it, only direct replies fail, because the broker does not deduplicate those.
func (w *window) failSent(err error, deduplicate bool) {
	w.fail(err, func(f *Confirm) bool {
		return f.sent && (!deduplicate || isReply(f.exchange, f.key))
	})
}
func (w *window) failAll(err error) { w.fail(err, func(*Confirm) bool { return true }) }

// replyPrefix is the routing key prefix of direct reply-to addresses.
const replyPrefix = "amq.rabbitmq.reply-to."

// isReply reports whether a message is a direct reply. A direct reply bypasses the log, so its body
// cannot be sent in parts.
func isReply(exchange, key string) bool { return exchange == "" && strings.HasPrefix(key, replyPrefix) }

func (w *window) fail(err error, which func(*Confirm) bool) {
	for i, f := range w.ring {
		if f != nil && which(f) {
			w.ring[i] = nil
			f.err = err
			w.unread.add(f)
			close(f.done)
			defer w.release(f)
		}
	}
}

// drain waits until all publishes are confirmed and all settlements are answered, or ctx ends.
func (w *window) drain(ctx context.Context, c *Connection) error {
	for unconfirmed := 0; ; {
		c.mu.Lock()
		if err := c.endErr; err != nil && unconfirmed > 0 {
			c.mu.Unlock()
			return fmt.Errorf("%d publishes unconfirmed: %w", unconfirmed, err)
		}
		if w.count == 0 && (len(c.settling)+len(c.dirty)+len(c.unsent) == 0 || c.session.overdue) || c.closed {
			c.mu.Unlock()
			return nil
		}
		progress := w.progress
		unconfirmed = w.count
		w.hasWaiters = true
		c.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
			return fmt.Errorf("%d publishes unconfirmed: %w", unconfirmed, ctx.Err())
		}
	}
}

// Publish sends a message to an exchange with a routing key, and waits for the broker's confirm.
// The exchange "" routes to the queue named by key. A nil error means that the message is in every
// queue it was routed to, and on disk on a majority of the nodes.
//
// After a reconnection the client resends the message, and the broker discards it if it is a
// duplicate. If ctx ends after the message was accepted for sending, it may still be published.
//
// Besides the errors of [Channel.PublishAsync], Publish returns [ErrNotFound] if the exchange does
// not exist, [ErrAccessRefused] if the user may not publish to it, [ErrReturned] if a message that
// is mandatory or for the exchange "" reached no queue, [ErrQueueFull] if a limit rejected it, and
// [ErrContentTooLarge] if the body does not fit the nodes' memory budget. It returns
// [ErrOutcomeUnknown] if the network connection was lost and the message cannot be resent safely.
// That applies with [WithoutDeduplication], and to a direct reply to the ReplyTo address of an AMQP
// request.
func (ch *Channel) Publish(ctx context.Context, exchange, key string, m Message) (Confirmation, error) {
	f, err := ch.publish(ctx, exchange, key, &m, true)
	if err != nil {
		return Confirmation{}, err
	}
	return f.Wait(ctx)
}

// PublishAsync is like [Channel.Publish] but does not wait for the confirm, so many messages can be
// in flight. The returned [Confirm] gives the outcome, and [Connection.Close] reports failures that
// were not read. Messages from one goroutine are published in order, and m.Body may be reused once
// PublishAsync returns.
//
// PublishAsync blocks only while the publish window (see [WithPublishWindow]) is full or an alarm
// blocks publishing. If it returns an error, the message was not sent. The error is the context's
// if ctx ends while it waits, and also matches [ErrBlocked] during an alarm. It is
// [ErrContentTooLarge] if the body exceeds 512 MiB or the properties do not fit in a frame.
func (ch *Channel) PublishAsync(ctx context.Context, exchange, key string, m Message) (*Confirm, error) {
	return ch.publish(ctx, exchange, key, &m, false)
}

// publish implements PublishAsync. awaited tells whether the caller reports the outcome itself.
func (ch *Channel) publish(ctx context.Context, exchange, key string, m *Message, awaited bool) (*Confirm, error) {
	c := ch.conn
	var scratch [256]byte
	properties, err := m.properties(scratch[:0])
	if err != nil {
		return nil, err
	}
	if len(m.Body) > maxBody {
		return nil, fmt.Errorf("%w: body of %d bytes exceeds the limit of %d", ErrContentTooLarge, len(m.Body), maxBody)
	}
	size := len(m.Body) + len(properties) + len(exchange) + len(key) + 80
	f := &Confirm{done: make(chan struct{}), conn: c, read: awaited, exchange: exchange, key: key, channel: ch.number,
		needsQueue: m.needsQueue(exchange, key), outbound: outbound{frame: make([]byte, 0, size)}}
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.pub
	if !c.closing && !ch.closed && (c.blocked != "" || len(w.waiting) > 0 || w.full(&c.o, size)) {
		defer c.admitWaiters()
		if err := c.waitForCapacity(ctx, ch, size); err != nil {
			return nil, err
		}
	}
	if c.closing || ch.closed {
		return nil, c.closedError()
	}
	sequence := w.first + uint64(len(w.ring))
	p := native.Publish{Head: native.Head{RID: sequence<<1 | 1, Channel: ch.number}, Exchange: exchange, RoutingKey: key,
		Properties: properties, Body: m.Body, Mandatory: m.Mandatory}
	if c.producer != nil {
		p.Producer, p.Sequence = c.producer, sequence
	}
	if len(m.Body) > native.MaxInlineBody && !isReply(exchange, key) {
		f.frame = c.appendParts(f.frame, ch.number, m.Body, &p.Upload)
		p.Body, f.upload, f.lastPart = nil, p.Upload, c.lastRID
	}
	f.last = len(f.frame)
	f.frame = native.AppendPublish(f.frame, &p)
	if err := checkFrameSize(f.frame[f.last:]); err != nil {
		return nil, err
	}
	w.ring = append(w.ring, f)
	w.bytes += len(f.frame)
	w.count++
	if l := c.ready; l != nil && c.blocked == "" {
		w.send(l, sequence+1)
		l.signal()
	}
	return f, nil
}

// appendParts encodes body as part frames under a new upload ID, which it stores in upload. The
// parts' responses need no check: if the broker rejects a part, it also rejects the publish.
func (c *Connection) appendParts(b []byte, channel uint32, body []byte, upload *uint64) []byte {
	*upload = c.nextRID()
	for at := 0; at < len(body); at += native.PartBytes {
		b = native.Append(b, &native.BodyPart{Head: native.Head{RID: c.nextRID(), Channel: channel}, Upload: *upload,
			Offset: uint64(at), Total: uint64(len(body)), Bytes: body[at:min(at+native.PartBytes, len(body))]})
	}
	return b
}

// handleConfirm handles the response to a publish. A retryable reply code forces a reconnection,
// after which all unconfirmed publishes are resent in order.
func (c *Connection) handleConfirm(ok *native.PublishOK) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.pub
	at := ok.RID>>1 - w.first
	if ok.RID&1 == 0 || at >= uint64(len(w.ring)) || w.ring[at] == nil {
		return nil
	}
	f := w.ring[at]
	switch {
	case retryable(ok.Code) && (ok.Code != native.LeadershipLost || c.producer != nil):
		f.sent = ok.Code == native.LeadershipLost // the other codes mean that the publish had no effect
		return replyError(&ok.Reply)
	case (ok.Code == native.ChannelError || ok.Code == native.AccessRefused) && f.resent:
		// The channel could not be reopened after a reconnection, or the permission is gone, so
		// the broker never checked whether the first attempt had taken effect.
		f.err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, replyError(&ok.Reply))
	case ok.Code != native.OK:
		f.err = replyError(&ok.Reply)
	case f.needsQueue && ok.Routed == 0:
		f.err = &ReturnError{f.exchange, f.key}
	}
	if f.err != nil {
		w.unread.add(f)
	}
	f.result = Confirmation{ok.Routed, ok.Duplicate}
	bytes := len(f.frame) - f.last
	w.ring[at] = nil
	w.release(f)
	c.creditBytes(bytes)
	c.admitWaiters()
	close(f.done)
	return nil
}
