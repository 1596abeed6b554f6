package broker

import (
	"bytes"
	"context"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// ReplyQueue is the pseudo-queue of direct reply-to. Consuming from it makes a channel a reply
// consumer, and in a request's reply-to property it stands for that consumer's address. Reply
// addresses start with ReplyQueue and a dot.
const ReplyQueue = "amq.rabbitmq.reply-to"

const replyPrefix = ReplyQueue + "."

// replies maps reply addresses to the channels that consume them. A channel has at most one
// address, and addresses end with the leadership.
type replies struct {
	mu       sync.RWMutex
	channels map[string]*Channel // guarded by mu

	shovels parameter.ShovelRoutes
}

func (r *replies) get(address string) *Channel {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.channels[address]
}

func (r *replies) put(address string, ch *Channel) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.channels == nil {
		r.channels = map[string]*Channel{}
	}
	r.channels[address] = ch
}

func (r *replies) remove(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.channels, address)
}

// replyConsumer is a channel's subscription to its replies.
type replyConsumer struct {
	tag, address string         // address is empty if the channel consumes no replies
	backlog      []*fsm.Message // replies waiting to be written, charged to the session's replyBudget
}

// replySize returns the approximate memory use of a waiting reply, in bytes.
func replySize(m *fsm.Message) int64 {
	const overhead = 256
	return int64(overhead + len(m.Properties) + len(m.Body))
}

// ConsumeReplies makes the channel a reply consumer and returns its unguessable address. An empty
// tag is generated. started is called with the tag before the first reply. A channel has at most
// one reply consumer, which Cancel or Close ends. ConsumeReplies does not block.
func (ch *Channel) ConsumeReplies(tag string, started func(tag string)) (address string, err error) {
	if tag == "" {
		tag = reserved.NewName("amq.ctag-")
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if err := ch.checkNewConsumer(tag); err != nil {
		return "", err
	}
	if ch.replies.address != "" {
		return "", errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - reply consumer already set")
	}
	ch.replies = replyConsumer{tag: tag, address: reserved.NewName(replyPrefix)}
	ch.session.leadership.replies.put(ch.replies.address, ch)
	started(tag)
	return ch.replies.address, nil
}

// ReplyAddress returns the channel's reply address, or "" if it has no reply consumer.
func (ch *Channel) ReplyAddress() string {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.replies.address
}

// endReplies ends the channel's subscription to replies. Waiting replies are delivered first, or
// dropped if the channel is closed. The caller holds mu.
func (ch *Channel) endReplies() {
	if n := len(ch.replies.backlog); n > 0 && ch.closed {
		ch.session.droppedReplies(n, "the requester's channel closed")
	}
	for _, m := range ch.replies.backlog {
		if !ch.closed {
			ch.deliverReply(m)
		}
		ch.session.replyBudget.Release(replySize(m))
	}
	if ch.replies.address != "" {
		ch.session.leadership.replies.remove(ch.replies.address)
		ch.replies = replyConsumer{}
	}
}

// ReplyAlive reports whether name is ReplyQueue or the address of an existing reply consumer.
func (s *Session) ReplyAlive(name string) bool {
	return name == ReplyQueue || isReply(name) && s.requester(name) != nil
}

// requester returns the channel that consumes a reply address, or nil. One in another vhost counts only
// if a shovel may have carried its request to the session's vhost.
func (s *Session) requester(address string) *Channel {
	r := &s.leadership.replies
	ch := r.get(address)
	if ch == nil || ch.session.Vhost == s.Vhost || r.shovels.Connects(s.machine.Parameters, ch.session.Vhost.Name, s.Vhost.Name) {
		return ch
	}
	return nil
}

// isReply reports whether a queue name is a reply address.
func isReply(name string) bool { return strings.HasPrefix(name, replyPrefix) }

// IsReply reports whether a message with this exchange and routing key is a direct reply. Direct
// replies bypass the log, so their body must not be sent as an upload.
func IsReply(exchange, key string) bool { return exchange == "" && isReply(key) }

func (p *Publication) isReply() bool { return IsReply(p.Exchange, p.RoutingKey) }

// reply passes a message to the channel that consumes its address, bypassing the log. Routed is 0
// if there is no such channel or the message is an upload. reply blocks while the requester's
// backlog is full, and fails with QueueFull if the requester has stopped reading.
func (s *Session) reply(ctx context.Context, p *Publication) (r fsm.Result) {
	if p.Upload != 0 {
		s.DropUpload(p.Upload)
	}
	ch := s.requester(p.RoutingKey)
	if s.leadership.tracing.Active() {
		defer func() { traceReply(s, ch, p, r) }()
	}
	if ch == nil {
		return fsm.Result{}
	}
	requester := ch.session
	if p.Upload != 0 {
		requester.droppedReplies(1, "the responder had too many incomplete messages")
		return fsm.Result{}
	}
	m := &fsm.Message{Properties: p.Properties, Body: p.Body}
	if len(m.Body) > connio.LargeBody { // it is written by reference, but the publisher may reuse its buffer
		m.Body = bytes.Clone(m.Body)
	}
	if !requester.replyBudget.Acquire(ctx, s.ended, replySize(m)) {
		requester.droppedReplies(1, "the requester's backlog is full")
		return fsm.Result{Code: fsm.QueueFull, Message: "QUEUE_FULL - the requester is not reading its direct replies"}
	}
	if ch.linkCredit.Load() {
		return requester.attachment.forwardAndWait(ctx, ch, s, p.RoutingKey, m)
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.replies.address != p.RoutingKey {
		requester.replyBudget.Release(replySize(m))
		return fsm.Result{}
	}
	m.RoutingKey = ch.replies.address
	ch.replies.backlog = append(ch.replies.backlog, m)
	ch.flushReplies()
	if len(ch.replies.backlog) > 0 { // copy a reply that must wait; the publisher may reuse its buffers
		m.Properties, m.Body = bytes.Clone(m.Properties), connio.RetainBody(m.Body)
	}
	return fsm.Result{Routed: 1}
}

// flushReplies delivers waiting replies while the connection takes them. The caller holds mu.
func (ch *Channel) flushReplies() {
	r := &ch.replies
	for len(r.backlog) > 0 && ch.session.receiver.Writable() {
		m := r.backlog[0]
		r.backlog[0] = nil
		if r.backlog = r.backlog[1:]; len(r.backlog) == 0 {
			r.backlog = nil
		}
		ch.deliverReply(m)
		ch.session.replyBudget.Release(replySize(m))
	}
}

// deliverReply writes a reply to the connection. The caller holds mu.
func (ch *Channel) deliverReply(m *fsm.Message) {
	ch.lastTag++
	ch.meter.CountDelivery(true, false)
	ch.session.stats.deliveries.Add(1)
	ch.session.receiver.Deliver(Delivery{Channel: ch.ID, ConsumerTag: ch.replies.tag, Tag: ch.lastTag,
		Queue: ReplyQueue, Message: m})
}

// droppedReplies counts and logs n direct replies to this session that were dropped.
func (s *Session) droppedReplies(n int, reason string) {
	s.stats.repliesDropped.Add(uint64(n))
	s.log.replyDrops.Warn(s.log.Logger, "dropped direct replies", "count", n, "reason", reason, "requester",
		s.Client.Peer, "vhost", s.Vhost.Name)
}
