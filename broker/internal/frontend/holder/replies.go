package holder

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// senderMemory is how long a session remembers the last reply of a sender. It exceeds maxPause, after
// which the sender no longer repeats the reply.
const senderMemory = time.Minute

// replyConsumer is a channel's subscription to its direct replies.
type replyConsumer struct {
	tag, address string
	backlog      fifo[*fsm.Message] // replies that wait for the socket or for credit, charged to replyInbox.budget
	arriving     int                // its replies in replyInbox.arrivals
	credit       *linkCredit        // nil without EnableCredit
}

// replyInbox receives the direct replies of resumable senders. A sender keeps each reply until it is
// told that this session has taken it, and sends it again after a leader change.
type replyInbox struct {
	senders  map[fsm.Session]lastReply
	budget   *connio.ReplyBudget // nil until a reply must wait
	arrivals fifo[arrival]       // replies that wait for the budget, and still count in their senders' logs
	waiting  map[replyID]bool    // the replies in arrivals
	bytes    int64               // of arrivals; at most about connio.MaxReplyBacklog
	taken    []*link.Notice      // unsent outcomes of a closing session, whose log ends with its close
}

// lastReply holds the outcomes of a sender's replies up to op. Those not listed were routed.
type lastReply struct {
	op        uint64
	failed    []failedReply // the latest maxFailedReplies
	forgotten uint64        // replies up to this operation count as refused, since that loses none
	at        time.Time
}

type failedReply struct {
	op      uint64
	refused bool // or else unroutable
}

const maxFailedReplies = 256

func (l *lastReply) outcome(op uint64) link.Outcome {
	switch at := slices.IndexFunc(l.failed, func(f failedReply) bool { return f.op == op }); {
	case at >= 0 && !l.failed[at].refused:
		return link.Outcome{}
	case at >= 0 || op <= l.forgotten:
		return replyRefused
	}
	return replyRouted
}

type replyID struct {
	origin fsm.Session
	op     uint64
}

type arrival struct {
	replyID
	channel *Channel
	message *fsm.Message
}

var (
	replyRouted  = link.Outcome{Routed: 1}
	replyRefused = link.Outcome{Code: fsm.QueueFull, Message: "QUEUE_FULL - the requester is not reading its direct replies"}
)

func replySize(m *fsm.Message) int64 {
	const overhead = 256
	return int64(overhead + len(m.Properties) + len(m.Body))
}

func (in *replyInbox) forgetSenders() {
	if in.arrivals.len() > 0 {
		return
	}
	maps.DeleteFunc(in.senders, func(_ fsm.Session, last lastReply) bool { return time.Since(last.at) > senderMemory })
}

// ConsumeReplies is broker.Channel.ConsumeReplies, but waits for the leader.
func (ch *Channel) ConsumeReplies(tag string, started func(tag string)) (address string, err error) {
	s := ch.session
	a, err := s.call(s.context, &call{request: link.Request{Kind: link.ConsumeReplies, Channel: ch.number, Name: tag},
		accept: func(a *link.Answer) {
			if !ch.closed {
				ch.replies.tag, ch.replies.address, ch.replies.credit = a.Name, a.Address, ch.newCredit(nil)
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
	in, m, id := &s.replies, d.Message, replyID{d.Origin, d.Op}
	wanted := ch != nil && ch.replies.address == m.RoutingKey
	switch last := in.senders[d.Origin]; {
	case d.Op == 0: // the sender is not resumable, so the leader has kept the backlog
		if wanted {
			ch.deliverReply(m)
		}
	case in.waiting[id]: // a repetition, which admitReplies will answer
	case d.Op <= last.op:
		s.confirmReply(id, last.outcome(d.Op))
	case !wanted:
		s.resolveReply(id, link.Outcome{})
	case in.arrivals.len()+ch.replies.backlog.len() == 0 && ch.takesReply():
		ch.deliverReply(m)
		s.resolveReply(id, replyRouted)
	case in.bytes >= connio.MaxReplyBacklog:
		s.resolveReply(id, replyRefused)
	default:
		s.deferReply(arrival{id, ch,
			&fsm.Message{RoutingKey: m.RoutingKey, Properties: bytes.Clone(m.Properties), Body: connio.RetainBody(m.Body)}})
	}
}

// deferReply keeps a reply until the budget has capacity for it. The caller holds mu.
func (s *Session) deferReply(a arrival) {
	in := &s.replies
	if in.budget == nil {
		in.budget, in.waiting = connio.NewReplyBudget(s.holder.replies), map[replyID]bool{}
	}
	*in.arrivals.push(), in.waiting[a.replyID] = a, true
	in.bytes += replySize(a.message)
	a.channel.replies.arriving++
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
		in.bytes -= size
		delete(in.waiting, next.replyID)
		r := &next.channel.replies
		if r.address == next.message.RoutingKey {
			r.arriving--
		}
		switch {
		case !fits:
			r.credit.finishWait()
			s.resolveReply(next.replyID, replyRefused)
		case r.address != next.message.RoutingKey:
			in.budget.Release(size)
			s.resolveReply(next.replyID, link.Outcome{})
		default:
			*r.backlog.push() = next.message
			next.channel.flushReplies()
			s.resolveReply(next.replyID, replyRouted)
		}
	}
}

// resolveReply remembers that a reply has its outcome, and tells the sender. The caller holds mu.
func (s *Session) resolveReply(id replyID, o link.Outcome) {
	in := &s.replies
	if in.senders == nil {
		in.senders = map[fsm.Session]lastReply{}
	}
	last := in.senders[id.origin]
	last.op, last.at = max(last.op, id.op), time.Now()
	if o.Routed == 0 {
		last.failed = append(last.failed, failedReply{id.op, o.Code != fsm.OK})
	}
	if len(last.failed) > maxFailedReplies {
		last.forgotten, last.failed = max(last.forgotten, last.failed[0].op), last.failed[1:]
	}
	in.senders[id.origin] = last
	s.confirmReply(id, o)
}

// confirmReply tells the sender of a reply its outcome. The caller holds mu.
func (s *Session) confirmReply(id replyID, o link.Outcome) {
	n := &link.Notice{Kind: link.ReplyTaken, Origin: &id.origin, Number: id.op, Outcome: &o}
	if s.closing { // the close may be waiting for the sender; see closeMustWait
		s.replies.taken = append(s.replies.taken, n)
	} else {
		s.pushNotice(n)
	}
	s.holder.outbox.flushLater(s)
}

// closeMustWait reports whether the next operation is the session's close, and replies that precede
// it are unanswered. The close would leave nobody to repeat them. The caller holds mu.
func (s *Session) closeMustWait() bool {
	return s.closing && s.unansweredReplies > 0 && s.sent+1 == s.log.tail() && time.Since(s.closedAt) < maxPause
}

// flushReplies delivers waiting replies while the connection takes them. The caller holds mu.
func (s *Session) flushReplies() {
	if s.replies.budget != nil {
		for ch := range s.channels.Values() {
			ch.flushReplies()
		}
	}
}

func (ch *Channel) flushReplies() {
	for ch.replies.backlog.len() > 0 && ch.takesReply() {
		ch.deliverReply(ch.nextReply())
	}
	ch.replies.credit.finishWait()
}

func (ch *Channel) takesReply() bool {
	return ch.replies.credit.allows() && ch.session.receiver.Writable()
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
// channel is closed or they have no credit. The caller holds the session's mu.
func (ch *Channel) endReplies() {
	for ch.replies.backlog.len() > 0 {
		if m := ch.nextReply(); !ch.closed && ch.replies.credit.allows() {
			ch.deliverReply(m)
		}
	}
	ch.replies.credit.endWait()
	ch.replies = replyConsumer{}
}

func (ch *Channel) deliverReply(m *fsm.Message) {
	ch.lastTag++
	ch.replies.credit.use()
	ch.session.receiver.Deliver(broker.Delivery{Channel: ch.number, ConsumerTag: ch.replies.tag, Tag: ch.lastTag,
		Queue: broker.ReplyQueue, Message: m})
}
