package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// maxBatchBytes is the size at which a link message takes no further publish.
const maxBatchBytes = 60 << 10

type opKind uint8

const (
	publishOp opKind = iota // a message, a part of a body or a direct reply
	settleOp
	noticeOp
	callOp // marks the place of a call, which is kept in Session.calls because it may take long
)

// operation is an entry of a session's log.
type operation struct {
	kind     opKind
	answered bool
	channel  *Channel

	publication link.Publication
	done        broker.Completer
	token       uint64
	after       uint64 // see link.SessionState.After; 0 until the operation is sent, and for a direct reply

	settle fsm.SettleKind
	auto   bool
	from   uint64 // position of the first delivery in Session.settling
	count  int

	notice *link.Notice
}

func (op *operation) isReply() bool {
	return op.publication.Total == 0 && broker.IsReply(op.publication.Exchange, op.publication.RoutingKey)
}

// isAwaited reports whether link.Holder.Applied answers the operation.
func (op *operation) isAwaited() bool {
	return op.kind == settleOp || op.kind == noticeOp && op.notice.Kind.IsAwaited()
}

// accepts reports whether operations may be added to the log. The caller holds mu.
func (s *Session) accepts() bool { return !s.over && !s.closing }

// push adds an operation to the log. The caller holds mu, and flushes after releasing it.
func (s *Session) push(kind opKind, ch *Channel) *operation {
	op := s.log.push()
	op.kind, op.channel, s.busy = kind, ch, true
	return op
}

// pushNotice adds a notice to the log, unless the session is closing. The caller holds mu.
func (s *Session) pushNotice(n *link.Notice) {
	if s.accepts() {
		n.Op = s.log.tail()
		op := s.push(noticeOp, nil)
		op.notice, op.answered = n, !n.Kind.IsAwaited()
	}
}

// awaitShorterLog waits while the log has too many operations. The caller holds mu, which may be
// released meanwhile.
func (s *Session) awaitShorterLog() {
	for s.log.len() >= maxOperations && s.accepts() && s.awaitChange(s.context) == nil {
	}
}

// notify sends a notice. It waits for capacity if the notice is awaited.
func (s *Session) notify(n *link.Notice) {
	s.mu.Lock()
	if n.Kind.IsAwaited() {
		s.awaitShorterLog()
	}
	s.pushNotice(n)
	s.mu.Unlock()
	s.flush()
}

// flush sends the operations that the current leader has not received. During a pause it does
// nothing.
func (s *Session) flush() {
	s.sending.Lock()
	defer s.sending.Unlock()
	for s.sendNext() {
	}
}

// sendNext sends at most one link message, and reports whether there may be more. The caller holds
// sending.
func (s *Session) sendNext() (more bool) {
	s.mu.Lock()
	if !s.ready || s.awaitsReceipts {
		s.mu.Unlock()
		return false
	}
	leader := s.uplink.leader
	var request *link.Request
	var notice *link.Notice
	var publishes, settlement bool
	credit := s.credit.take()
	if in := &s.replies; len(in.taken) > 0 {
		notice, in.taken = in.taken[0], in.taken[1:]
	} else if s.hasDueLimit() {
		notice = s.limits.next()
	} else if len(s.earlierCalls) > 0 {
		request, s.earlierCalls = s.prepare(s.earlierCalls[0]), s.earlierCalls[1:]
	} else if op := s.log.at(s.sent); op != nil && !s.closeMustWait() {
		switch {
		case op.kind == callOp:
			request = s.prepare(s.sent)
		case op.kind == noticeOp && !(op.answered && op.isAwaited()):
			if notice = op.notice; notice.Kind == link.Close {
				op.after = s.uplink.lastIndex()
			}
		case op.answered:
		case op.kind == publishOp:
			publishes = true
			s.sent += s.collectPublishes() - 1
		case op.kind == settleOp:
			settlement = true
			s.collectSettlement(op)
		}
		s.sent++
		s.dropAnswered()
	}
	more = len(s.replies.taken)+len(s.earlierCalls) > 0 || s.sent < s.log.tail() && !s.closeMustWait() ||
		s.hasDueLimit()
	s.mu.Unlock()
	switch {
	case publishes:
		leader.Publish(s.lane, &s.publishes)
		clear(s.publishes.List)
	case settlement:
		leader.Settle(s.lane, &s.settlement)
	case request != nil:
		leader.Request(s.lane, request)
	case notice != nil:
		leader.Notify(s.lane, notice)
	}
	if credit != 0 {
		leader.Credit(s.lane, credit)
	}
	return more
}

// collectPublishes fills s.publishes with the next operations, and returns their number. The caller
// holds sending and mu.
func (s *Session) collectPublishes() uint64 {
	p, ch, after := &s.publishes, s.log.at(s.sent).channel, s.uplink.lastIndex()
	p.First, p.Channel, p.List = s.sent, ch.number, p.List[:0]
	for bytes := 0; bytes < maxBatchBytes; {
		op := s.log.at(s.sent + uint64(len(p.List)))
		if op == nil || op.kind != publishOp || op.channel != ch || op.answered {
			break
		}
		if p.List = append(p.List, op.publication); !op.isReply() {
			op.after = after
		}
		bytes += publicationSize(&op.publication)
	}
	return uint64(len(p.List))
}

// collectSettlement fills s.settlement with the next operation. The caller holds sending and mu.
func (s *Session) collectSettlement(op *operation) {
	tags := s.settlement.Tags[:0]
	for i := range op.count {
		tags = link.AppendTag(tags, s.settling.at(op.from+uint64(i)).leaderTag)
	}
	s.settlement = link.Settlement{Op: s.sent, Channel: op.channel.number, Kind: op.settle, Auto: op.auto, Tags: tags}
}

// noteApplied answers the settlements and awaited notices up to an operation. The caller holds mu.
func (s *Session) noteApplied(upto uint64) {
	closed := false
	for s.applied = max(s.applied, s.log.head-1); s.applied < min(upto, s.sent-1); {
		s.applied++
		op := s.log.at(s.applied)
		if op.answered || !op.isAwaited() {
			continue
		}
		switch op.answered = true; {
		case op.kind == settleOp:
			s.settling.pop(op.count)
		case op.notice.Kind == link.CloseChannel:
			s.channels.Delete(op.notice.Channel)
		case op.notice.Kind == link.Close:
			closed = true
		}
	}
	s.dropAnswered()
	if closed {
		s.endLocked("")
	}
}

// dropAnswered removes the operations at the start of the log that were sent and answered. The
// caller holds mu.
func (s *Session) dropAnswered() {
	n := 0
	for number := s.log.head; number < s.sent && !s.over && s.log.at(number).answered; number++ {
		n++
	}
	s.log.pop(n)
	if n > 0 && s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// awaitChange waits until operations have left the log or the session has ended. The caller holds
// mu, which is released meanwhile.
func (s *Session) awaitChange(ctx context.Context) error {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	changed := s.changed
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-changed:
	case <-s.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// Settled waits until the publishes, settlements and closes so far are applied. It may be called
// after Close.
func (s *Session) Settled(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over && s.reason != "" { // operations since the end were dropped without entering the log
		return s.endError()
	}
	target := s.log.tail()
	if s.log.head < target && s.accepts() {
		s.pushNotice(&link.Notice{Kind: link.Flush})
		s.mu.Unlock()
		s.flush()
		s.mu.Lock()
	}
	for s.log.head < target {
		if err := s.awaitChange(ctx); err != nil {
			return err
		}
	}
	if s.over && s.reason != "" && s.lost < target {
		return s.endError()
	}
	return nil
}
