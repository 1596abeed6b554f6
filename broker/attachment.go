package broker

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
	"github.com/warrenmq/warren/fsm"
)

// attachment is the front end of a resumable session on the leader. It runs the operations of the
// session's holder on a Session, and is that Session's Receiver. It lasts for one link.
type attachment struct {
	link    *memberLink
	lane    uint64
	session *Session
	context context.Context // ends with the attachment
	cancel  context.CancelFunc

	spent   connio.RemoteBuffer // cost of the deliveries, less the credit beyond link.InitialCredit
	stalled atomic.Bool         // Writable has returned false since the last call of drained
	qos0    connio.QoS0Watch

	handling       sync.Mutex // held while an operation is handled, and guards the next fields
	released       bool
	closeOp        uint64 // the holder's link.Close, whose receipt tells the end from a forced one
	recordPosition uint64 // of the command that records the session, which no client waits for
	channels       smallmap.Map[uint32, *attachedChannel]
	holds          []func() // see Session.HoldPublish
	checked        func()   // ends the hold for the publish that the holder last checked; may be nil

	forwarding sync.Mutex // keeps the replies of forwardAndWait in order; precedes mu

	mu       sync.Mutex // may be held while calling the holder
	finished uint64     // commands of the session that are applied
	awaiting []awaited  // ascending
	gated    bool
	requests map[uint64]context.CancelFunc // those that are running, by operation; nil without any
	replies  replyRouting
}

// attachedChannel is a channel of an attachment.
type attachedChannel struct {
	*Channel
	refused uint64              // see link.ChannelState
	others  map[uint32]*Channel // only in the result of withOthers
}

// discards reports whether an operation follows a refused publish. The refusal closes the channel,
// but the holder sent the operation before it knew.
func (ch *attachedChannel) discards(op uint64) bool {
	return ch != nil && ch.refused != 0 && op > ch.refused
}

// awaited says that the operations up to op are applied once the session's commands up to position are.
type awaited struct{ position, op uint64 }

func (k *memberLink) newAttachment(lane uint64) *attachment {
	a := &attachment{link: k, lane: lane}
	if k.stream != nil { // the buffers of this node's clients charge the budget themselves
		a.spent.Budget = k.leadership.links.outgoing
	}
	return a
}

// attach registers an attachment whose session has been opened. It returns false, and releases the
// attachment, if the link has ended. The caller holds handling.
func (k *memberLink) attach(a *attachment) bool {
	k.mu.Lock()
	closed := k.closed
	if !closed {
		k.attachments[a.lane] = a
	}
	k.mu.Unlock()
	if closed {
		a.releaseLocked()
	}
	return !closed
}

// begin returns the attachment of a lane with handling held, or nil if its session has ended.
func (k *memberLink) begin(lane uint64) *attachment {
	k.mu.RLock()
	a := k.attachments[lane]
	k.mu.RUnlock()
	if a == nil {
		return nil
	}
	a.handling.Lock()
	if a.released || a.hasEnded() {
		a.handling.Unlock()
		return nil
	}
	return a
}

// hasEnded reports whether the session or its leadership has ended. The attachment then answers no
// request, because an error might only reflect that.
func (a *attachment) hasEnded() bool {
	select {
	case <-a.session.ended:
		return true
	default:
		return a.session.leadership.context.Err() != nil
	}
}

// event sends an event, unless the leadership has ended and may have been its cause.
func (a *attachment) event(e *link.Event) {
	if a.link.leadership.context.Err() == nil {
		a.link.holder.Event(a.lane, e)
	}
}

// record writes the session's record in the background. Every later command of the session follows
// the record, and so do its deliveries. The caller holds handling.
func (a *attachment) record() {
	recorded := proposer.CompleterFunc(func(r fsm.Result) {
		if r.Code == fsm.OK {
			a.event(&link.Event{Kind: link.Recorded})
		}
	})
	s := proposer.NewSubmission(fsm.OpenSession{Session: a.session.ID, Holder: a.link.member.server}, recorded)
	s.Lazy, a.recordPosition = true, a.session.submissions.Position()+1
	_ = a.session.submissions.Submit(a.context, false, s) // fails only after the leadership has ended
}

// answerWhenApplied answers the settlements and awaited notices up to op once the session's commands
// so far are applied.
func (a *attachment) answerWhenApplied(op uint64) {
	position := a.session.submissions.Position()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch last := len(a.awaiting) - 1; {
	case last >= 0 && a.awaiting[last].position == position:
		a.awaiting[last].op = op
	case position <= a.finished || position == a.recordPosition:
		a.link.holder.Applied(a.lane, op)
	default:
		a.awaiting = append(a.awaiting, awaited{position, op})
	}
}

// progress is the proposer.Owner.Progress of the session.
func (a *attachment) progress(finished uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished = max(a.finished, finished)
	n := 0
	for n < len(a.awaiting) && a.awaiting[n].position <= finished {
		n++
	}
	if n > 0 {
		a.link.holder.Applied(a.lane, a.awaiting[n-1].op)
		a.awaiting = a.awaiting[:copy(a.awaiting, a.awaiting[n:])]
	}
}

// Settle implements link.Leader.
func (k *memberLink) Settle(lane uint64, s *link.Settlement) {
	a := k.begin(lane)
	if a == nil {
		return
	}
	defer a.handling.Unlock()
	if ch := a.channels.Get(s.Channel); ch != nil && (s.Auto || !ch.discards(s.Op)) {
		ch.settleRuns(s.Kind, s.Tags, s.Auto)
	}
	a.answerWhenApplied(s.Op)
}

// Notify implements link.Leader.
func (k *memberLink) Notify(lane uint64, n *link.Notice) {
	if lane == 0 && n.Kind == link.Count {
		k.leadership.countAfterClose(n)
		return
	}
	a := k.begin(lane)
	if a == nil {
		return
	}
	defer a.handling.Unlock()
	s, ch := a.session, a.channels.Get(n.Channel)
	switch {
	case n.Kind == link.Close:
		s.interrupted.CompareAndSwap(false, n.Interrupted)
		a.close(n.Op)
		return
	case n.Kind == link.CloseChannel && ch != nil:
		ch.interrupted.Store(n.Interrupted)
		ch.Close()
		a.channels.Delete(n.Channel)
	case n.Kind == link.DropUpload:
		s.discardUpload(n.Number)
	case n.Kind == link.Configure && ch != nil && n.Settings != nil:
		ch.configure(n.Settings)
	case n.Kind == link.SetLimit && n.Limit != nil:
		a.setLimit(ch, n.Limit)
	case n.Kind == link.Take && ch != nil:
		ch.reserve(n.Tags)
	case n.Kind == link.PutBack && ch != nil:
		ch.PutBack(ch.takeReserved(n.Tags))
	case n.Kind == link.Flush:
		s.submissions.Flush()
	case n.Kind == link.Abort:
		a.abort(n.Number)
	case n.Kind == link.Hold:
		a.holds = append(a.holds, s.HoldPublish())
	case n.Kind == link.Release && len(a.holds) > 0:
		a.holds[0]()
		a.holds = a.holds[1:]
	case n.Kind == link.ReplyTaken && n.Origin != nil && n.Outcome != nil:
		a.replyTaken(replyID{*n.Origin, n.Number}, *n.Outcome)
	case n.Kind == link.Count && n.Counts != nil:
		a.count(ch, n.Counts)
		s.waits.Merge(n.Waits)
		for _, d := range n.Discards {
			ReportDiscard(s, d.Event, d.Reason, d.Address...)
		}
	case n.Progress != nil && ch != nil:
		ch.noteProgress(n.Kind, n.Progress)
	case n.Kind == link.Withheld && n.Outcome != nil:
		k.leadership.tracing.Explain(s.traced, n.Number, n.Tags, n.Outcome.Message)
	}
	if n.Kind.IsAwaited() {
		a.answerWhenApplied(n.Op)
	}
}

func (ch *Channel) configure(s *link.Settings) {
	ch.SetMode(Mode{Confirm: s.Confirm, Transactional: s.Transactional})
	ch.linkCredit.Store(s.LinkCredit)
	ch.Qos(s.Prefetch, false)
	ch.Qos(s.Limit, true)
}

// close handles the holder's last operation. The caller holds handling.
func (a *attachment) close(op uint64) {
	s := a.session
	a.closeOp = op
	s.closeChannels()
	if !s.ownsObjects() { // the client need not wait for the removal of the record
		a.answerWhenApplied(op)
		if s.submissions.Position() != a.recordPosition {
			s.submissions.Flush()
		}
		a.releaseLocked()
		return
	}
	a.releaseLocked()
	a.answerWhenApplied(op)
}

// release closes the session and forgets the attachment.
func (a *attachment) release() {
	a.handling.Lock()
	defer a.handling.Unlock()
	a.releaseLocked()
}

func (a *attachment) releaseLocked() {
	if a.released {
		return
	}
	a.released = true
	a.cancel()
	a.abortAll()
	a.session.Close()
	a.spent.Close()
	a.endCheck()
	for _, release := range a.holds {
		release()
	}
	a.abandonReplies()
	a.link.mu.Lock()
	defer a.link.mu.Unlock()
	delete(a.link.attachments, a.lane)
}

// awaitEnd waits until the end of the session is applied, and then tells the holder and
// requeues the deliveries (rule 27). If the leadership ends first, the next leader decides by the
// record.
func (a *attachment) awaitEnd() {
	s, ctx := a.session, a.session.leadership.links.context
	if s.submissions.Wait(ctx) == nil {
		a.event(&link.Event{Kind: link.End, Reason: s.Reason()})
	} else {
		<-ctx.Done()
	}
	a.release()
}
