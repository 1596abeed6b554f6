package holder

import (
	"bytes"
	"context"
	"maps"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/broker/internal/link"
	"github.com/warrenmq/warren/fsm"
)

// senderMemory is how long a session remembers the last reply of a sender. It exceeds maxPause, after
// which the sender no longer repeats the reply.
const senderMemory = time.Minute

// replyConsumer is a channel's subscription to its direct replies.
type replyConsumer struct {
	tag, address string
	backlog      fifo[*fsm.Message] // replies that wait for the socket, charged to replyInbox.budget
}

// replyInbox receives the direct replies of resumable senders. A sender keeps each reply until it is
// told that this session has taken it, and sends it again after a leader change.
type replyInbox struct {
	senders  map[fsm.Session]lastReply
	budget   *connio.ReplyBudget // nil until a reply must wait
	arrivals fifo[arrival]       // replies that wait for the budget; their senders' logs bound them
}

type lastReply struct {
	op uint64
	at time.Time
}

type arrival struct {
	channel *Channel
	origin  fsm.Session
	op      uint64
	message *fsm.Message
}

func replySize(m *fsm.Message) int64 {
	const overhead = 256
	return int64(overhead + len(m.Properties) + len(m.Body))
}

func (in *replyInbox) forgetSenders() {
	maps.DeleteFunc(in.senders, func(_ fsm.Session, last lastReply) bool { return time.Since(last.at) > senderMemory })
}

// ConsumeReplies is broker.Channel.ConsumeReplies, but waits for the leader.
func (ch *Channel) ConsumeReplies(tag string, started func(tag string)) (address string, err error) {
	s := ch.session
	a, err := s.call(s.context, &call{request: link.Request{Kind: link.ConsumeReplies, Channel: ch.number, Name: tag},
		accept: func(a *link.Answer) {
			if !ch.closed {
				ch.replies.tag, ch.replies.address = a.Name, a.Address
				started(a.Name)
			}
		}})
	if err != nil {
		return "", err
	}
	return a.Address, nil
}

// ReplyAddress is broker.Channel.ReplyAddress.
func (ch *Channel) ReplyAddress() string {
	ch.session.mu.Lock()
	defer ch.session.mu.Unlock()
	return ch.replies.address
}

// receiveReply handles a direct reply for a channel, which may be nil. The caller holds mu.
func (s *Session) receiveReply(ch *Channel, d *link.Delivery) {
	in, m := &s.replies, d.Message
	wanted := ch != nil && ch.replies.address == m.RoutingKey
	switch {
	case d.Op == 0: // the sender is not resumable, so the leader has kept the backlog
		if wanted {
			ch.deliverReply(m)
		}
		return
	case d.Op <= in.senders[d.Origin].op:
		s.confirmReply(d.Origin, d.Op, link.Outcome{Routed: 1})
		return
	case !wanted:
		s.confirmReply(d.Origin, d.Op, link.Outcome{})
		return
	}
	if in.senders == nil {
		in.senders = map[fsm.Session]lastReply{}
	}
	in.senders[d.Origin] = lastReply{d.Op, time.Now()}
	if in.arrivals.len()+ch.replies.backlog.len() == 0 && s.receiver.Writable() {
		ch.deliverReply(m)
		s.confirmReply(d.Origin, d.Op, link.Outcome{Routed: 1})
		return
	}
	if in.budget == nil {
		in.budget = connio.NewReplyBudget(s.holder.replies)
	}
	*in.arrivals.push() = arrival{ch, d.Origin, d.Op,
		&fsm.Message{RoutingKey: m.RoutingKey, Properties: bytes.Clone(m.Properties), Body: bytes.Clone(m.Body)}}
	if in.arrivals.len() == 1 { // the session has not ended, so the holder is still waiting for its work
		s.holder.work.Go(s.admitReplies)
	}
}

// admitReplies moves replies to their channels' backlogs as the budget allows, until none is left.
func (s *Session) admitReplies() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for in := &s.replies; in.arrivals.len() > 0; in.arrivals.pop(1) {
		next := *in.arrivals.at(in.arrivals.head)
		size := replySize(next.message)
		s.mu.Unlock()
		fits := in.budget.Acquire(context.Background(), s.ended, size)
		s.mu.Lock()
		var outcome link.Outcome
		switch r := &next.channel.replies; {
		case !fits:
			outcome = link.Outcome{Code: fsm.QueueFull, Message: "QUEUE_FULL - the requester is not reading its direct replies"}
		case r.address != next.message.RoutingKey:
			in.budget.Release(size)
		default:
			*r.backlog.push(), outcome.Routed = next.message, 1
			next.channel.flushReplies()
		}
		s.confirmReply(next.origin, next.op, outcome)
	}
}

// confirmReply tells the sender of a reply its outcome. The caller holds mu.
func (s *Session) confirmReply(origin fsm.Session, op uint64, o link.Outcome) {
	s.pushNotice(&link.Notice{Kind: link.ReplyTaken, Origin: &origin, Number: op, Outcome: &o})
	s.holder.outbox.flushLater(s)
}

// flushReplies delivers waiting replies while the connection takes them. The caller holds mu.
func (s *Session) flushReplies() {
	if s.replies.budget != nil {
		for _, ch := range s.channels {
			ch.flushReplies()
		}
	}
}

func (ch *Channel) flushReplies() {
	for ch.replies.backlog.len() > 0 && ch.session.receiver.Writable() {
		ch.deliverReply(ch.nextReply())
	}
}

// nextReply removes the first reply from the backlog. The caller holds the session's mu.
func (ch *Channel) nextReply() *fsm.Message {
	backlog := &ch.replies.backlog
	m := *backlog.at(backlog.head)
	backlog.pop(1)
	ch.session.replies.budget.Release(replySize(m))
	return m
}

// endReplies ends the subscription to replies. Waiting replies are delivered first, or dropped if the
// channel is closed. The caller holds the session's mu.
func (ch *Channel) endReplies() {
	for ch.replies.backlog.len() > 0 {
		if m := ch.nextReply(); !ch.closed {
			ch.deliverReply(m)
		}
	}
	ch.replies = replyConsumer{}
}

func (ch *Channel) deliverReply(m *fsm.Message) {
	ch.lastTag++
	ch.session.receiver.Deliver(broker.Delivery{Channel: ch.number, ConsumerTag: ch.replies.tag, Tag: ch.lastTag,
		Queue: broker.ReplyQueue, Message: m})
}
