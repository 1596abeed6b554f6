package broker

import (
	"context"
	"math"
	"strings"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// replyID identifies a direct reply by its sender and the sender's operation.
type replyID struct {
	origin fsm.Session
	op     uint64
}

// replySender receives the outcome of a forwarded reply. It must not block.
type replySender interface {
	answerReply(op uint64, o link.Outcome)
}

// replyRouting tracks the direct replies that an attachment has a part in. The logs of the senders'
// holders, or else the session's replyBudget, bound it. Guarded by the attachment's mu.
type replyRouting struct {
	// forwarded holds the senders of the replies that this session's holder has not taken yet.
	forwarded map[replyID]replySender
	closed    bool // the session takes no further replies
	// outgoing holds this session's replies to requesters that are not resumable. The first is being
	// sent.
	outgoing []Publication
}

// routeReply sends a direct reply. If the requester is resumable too, the reply is answered once its
// holder has taken it, so that the sender repeats it if the leader changes before that.
func (a *attachment) routeReply(op uint64, m Publication) {
	l := a.session.leadership
	ch := a.session.requester(m.RoutingKey)
	switch {
	case ch == nil || m.Upload != 0:
		if m.Upload != 0 {
			a.session.discardUpload(m.Upload)
		}
		if ch != nil {
			ch.session.droppedReplies(1, "the responder had too many incomplete messages")
		}
		traceReply(a.session, ch, &m, fsm.Result{})
		a.answerReply(op, link.Outcome{})
	case ch.session.attachment != nil && l.tracing.Active():
		ch.session.attachment.forwardReply(ch, &tracedReplySender{a, ch, m}, replyID{a.session.ID, op}, &m)
	case ch.session.attachment != nil:
		ch.session.attachment.forwardReply(ch, a, replyID{a.session.ID, op}, &m)
	default:
		m.Token = op
		a.mu.Lock()
		a.replies.outgoing = append(a.replies.outgoing, m)
		first := len(a.replies.outgoing) == 1
		a.mu.Unlock()
		if first {
			l.start(a.sendReplies)
		}
	}
}

// sendReplies sends the replies in outgoing, which may wait for their requesters.
func (a *attachment) sendReplies() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r := &a.replies; len(r.outgoing) > 0; r.outgoing = r.outgoing[1:] {
		m := r.outgoing[0]
		a.mu.Unlock()
		if result := a.session.reply(a.context, &m); !a.hasEnded() {
			a.Complete(m.Token, result)
		}
		a.mu.Lock()
	}
	a.replies.outgoing = nil
}

// forwardReply passes a reply to the holder of the requester, which is a's session.
func (a *attachment) forwardReply(ch *Channel, sender replySender, id replyID, m *Publication) {
	a.mu.Lock()
	closed := a.replies.closed
	if !closed {
		if a.replies.forwarded == nil {
			a.replies.forwarded = map[replyID]replySender{}
		}
		a.replies.forwarded[id] = sender
	}
	a.mu.Unlock()
	if closed {
		sender.answerReply(id.op, link.Outcome{})
		return
	}
	ch.meter.CountDelivery(true, false)
	a.session.stats.deliveries.Add(1)
	a.link.holder.Deliver(a.lane, link.Delivery{Channel: ch.ID, Op: id.op, Origin: id.origin,
		Message: &fsm.Message{RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}})
}

// waitingSender is the replySender of forwardAndWait.
type waitingSender struct {
	budget  *connio.ReplyBudget
	size    int64
	outcome chan link.Outcome // capacity 1
}

func (w *waitingSender) answerReply(_ uint64, o link.Outcome) {
	w.budget.Release(w.size)
	w.outcome <- o
}

// forwardAndWait sends a reply that no holder repeats to a requester with link credit, whose holder
// alone knows whether there is capacity for it. It takes over m's charge to the replyBudget.
func (a *attachment) forwardAndWait(ctx context.Context, ch *Channel, sender *Session, address string,
	m *fsm.Message) fsm.Result {
	w := &waitingSender{a.session.replyBudget, replySize(m), make(chan link.Outcome, 1)}
	p := Publication{RoutingKey: strings.Clone(address), Properties: m.Properties, Body: connio.RetainBody(m.Body)}
	// The holder expects ascending numbers from each origin. This one stands for the leadership.
	a.forwarding.Lock()
	stamp := a.session.leadership.links.nextStamp()
	a.forwardReply(ch, w, replyID{fsm.Session{Term: stamp.Fence, Number: math.MaxUint64}, stamp.Number}, &p)
	a.forwarding.Unlock()
	select {
	case o := <-w.outcome:
		if o.Routed > 0 || a.session.leadership.context.Err() == nil {
			return fsm.Result{Code: o.Code, Routed: o.Routed, Message: o.Message}
		}
	case <-sender.ended:
	case <-ctx.Done():
	}
	return fsm.Result{Code: LeadershipLost, Message: "LEADERSHIP_LOST - the direct reply may not have arrived"}
}

// replyTaken passes the outcome of a forwarded reply to its sender.
func (a *attachment) replyTaken(id replyID, o link.Outcome) {
	a.mu.Lock()
	sender := a.replies.forwarded[id]
	delete(a.replies.forwarded, id)
	a.mu.Unlock()
	if sender == nil {
		return
	}
	if o.Code != fsm.OK {
		a.session.droppedReplies(1, "the requester's backlog is full")
	}
	sender.answerReply(id.op, o)
}

// abandonReplies answers the forwarded replies as unroutable, because the session has ended.
func (a *attachment) abandonReplies() {
	a.mu.Lock()
	forwarded := a.replies.forwarded
	a.replies.forwarded, a.replies.closed = nil, true
	a.mu.Unlock()
	for id, sender := range forwarded {
		sender.answerReply(id.op, link.Outcome{})
	}
}

// answerReply answers a reply, unless the leadership has ended, in which case its requester may
// resume and the holder sends it again.
func (a *attachment) answerReply(op uint64, o link.Outcome) {
	if a.session.leadership.context.Err() == nil {
		a.link.holder.Result(a.lane, op, o)
	}
}
