package holder

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// advance takes the next step towards serving on the current link: it reports the sessions, or lets
// them continue once the leader is ready.
func (h *Holder) advance() {
	h.mu.RLock()
	u, served := h.uplink, h.served
	h.mu.RUnlock()
	switch {
	case u == nil || u == served || u.hasEnded():
	case !u.reported:
		h.report(u, served)
	case u.ready.Load():
		h.continueOn(u)
	}
}

// report moves all sessions to a new link and describes them to its leader.
func (h *Holder) report(u, served *uplink) {
	u.reported = true
	var pausedAt time.Duration
	if served != nil {
		pausedAt = served.lastContact().Sub(h.began) - h.paused // only Run writes paused
	}
	sessions := h.list()
	slices.SortFunc(sessions, func(a, b *Session) int { return cmp.Compare(a.lane, b.lane) })
	report := &link.Report{Sessions: make([]link.SessionState, 0, len(sessions))}
	for _, s := range sessions {
		s.mu.Lock()
		s.moveTo(u)
		if !s.over && s.isOpen() {
			report.Sessions = append(report.Sessions, s.state(pausedAt))
		}
		s.mu.Unlock()
	}
	u.leader.Report(report)
}

// continueOn lets the sessions send their operations on a link whose leader is ready.
func (h *Holder) continueOn(u *uplink) {
	h.mu.Lock()
	var pause time.Duration
	if h.served != nil {
		pause = time.Since(h.served.lastContact())
	}
	h.served, h.paused = u, h.paused+pause
	h.mu.Unlock()
	resumed := 0
	for _, s := range h.list() {
		s.mu.Lock()
		if s.uplink != u { // the session was created after the report
			s.moveTo(u)
		}
		if s.ready, s.paused = !s.over, s.paused+pause; s.ready && s.isOpen() {
			resumed++
			s.reportAccessChange()
		}
		s.mu.Unlock()
		s.flush()
	}
	h.stats.countResume(resumed, pause)
	if resumed > 0 {
		h.log.Info("resumed AMQP connections on a new leader", "connections", resumed, "term", u.id.Term,
			"pause", pause.Round(time.Millisecond))
	}
}

// now returns the time on a clock that stops during pauses. The caller holds mu.
func (s *Session) now() time.Duration { return time.Since(s.holder.began) - s.paused }

// moveTo stops listening to the previous link, and prepares the unanswered operations to be sent
// again. The caller holds mu.
func (s *Session) moveTo(u *uplink) {
	if s.over {
		return
	}
	s.uplink, s.ready, s.sent, s.earlierCalls = u, false, s.log.head, nil
	for _, number := range slices.Sorted(maps.Keys(s.calls)) {
		if c := s.calls[number]; c.abandoned {
			delete(s.calls, number)
		} else if number < s.sent {
			s.earlierCalls = append(s.earlierCalls, number)
		}
	}
	for number := s.log.head; number < s.log.tail(); number++ {
		if op := s.log.at(number); op.kind == noticeOp && (op.notice.Tags != nil || op.notice.Kind == link.ReleaseGroup) {
			// The notice refers to the previous link, and the report will say the same.
			op.notice = &link.Notice{Op: number, Kind: op.notice.Kind}
		}
	}
	s.awaitsReceipts = s.unansweredAfter() != 0
	s.restartCredit()
	s.limits.restart()
	s.gate.set(false)
	s.targets.clear()
}

// unansweredAfter returns link.SessionState.After. The caller holds mu.
func (s *Session) unansweredAfter() (index uint64) {
	note := func(after uint64) {
		if after != 0 && (index == 0 || after < index) {
			index = after
		}
	}
	for number := s.log.head; number < s.log.tail(); number++ {
		if op := s.log.at(number); !op.answered {
			note(op.after)
		}
	}
	for _, c := range s.calls {
		note(c.after)
	}
	return index
}

// applyReceipts completes the operations that took effect under earlier leaders. The others
// certainly did not, and may now be sent again. The caller holds mu.
func (s *Session) applyReceipts(receipts []link.Receipt) {
	for i := range receipts {
		r := &receipts[i]
		s.recorded = true
		for number := max(r.First, s.log.head); number < min(r.First+uint64(r.Count), s.log.tail()); number++ {
			s.completePublish(number, r.Outcome)
		}
		for number := r.First; len(s.calls) > 0 && number < min(r.First+uint64(r.Count), s.log.tail()); number++ {
			if c := s.calls[number]; c != nil {
				s.answer(c.useReceipt(r))
			}
		}
		if s.closing && r.First+uint64(r.Count) == s.log.tail() { // the close, and so all before it, is applied
			s.endLocked("")
			return
		}
	}
	s.awaitsReceipts = false
	s.holder.outbox.flushLater(s)
}

// state describes the session for a report. Deliveries get their client's tag as the leader's. now
// is when the pause began. The caller holds mu.
func (s *Session) state(now time.Duration) link.SessionState {
	settling := map[*Channel][]*delivery{}
	for number := s.log.head; number < s.log.tail(); number++ {
		if op := s.log.at(number); op.kind == settleOp && !op.answered {
			for i := range op.count {
				settling[op.channel] = append(settling[op.channel], s.settling.at(op.from+uint64(i)))
			}
		}
	}
	state := link.SessionState{Lane: s.lane, ID: s.id, Recorded: s.recorded, After: s.unansweredAfter(), Identity: s.identity,
		Client: s.client, Vhost: s.vhost, Connected: s.connected, Spent: int64(link.InitialCredit - s.credit.left),
		Decisions: s.decisions.Encode()}
	for ch := range s.channels.Values() {
		state.Channels = append(state.Channels, ch.state(settling[ch], now))
	}
	return state
}

// state describes the channel for a report. The caller holds the session's mu.
func (ch *Channel) state(settling []*delivery, now time.Duration) link.ChannelState {
	state := link.ChannelState{Number: ch.number, Settings: ch.settings, LastTag: ch.lastTag, Refused: ch.refused,
		ReplyTag: ch.replies.tag, ReplyAddress: ch.replies.address}
	retired, cursors := map[*consumer]bool{}, map[uint64]bool{}
	hold := func(d *delivery, is link.HoldingState) {
		if ch.closed {
			is = link.Settling
		}
		d.leaderTag = d.tag
		h := link.Holding{Tag: d.tag, Queue: d.queue, Sequence: d.sequence, Count: d.count, Age: now - d.at,
			State: is}
		if c := d.consumer; c != nil {
			if is != link.Unacked && c.readsStream() && c.Stream.Cursor != "" {
				cursors[c.ID] = true
			}
			if h.Consumer = c.ID; c.Retired && !retired[c] {
				retired[c] = true
				state.Consumers = append(state.Consumers, c.state())
			}
		}
		state.Holdings = append(state.Holdings, h)
	}
	for d := range ch.unacked.all() {
		hold(d, link.Unacked)
	}
	for tag, d := range ch.taken {
		hold(&d, link.Uncommitted)
		ch.taken[tag] = d
	}
	for _, d := range settling {
		hold(d, link.Settling)
	}
	slices.SortFunc(state.Holdings, func(a, b link.Holding) int { return cmp.Compare(a.Tag, b.Tag) })
	state.Holdings = withoutRedelivered(state.Holdings, cursors)
	for c := range ch.consumers.Values() {
		subscription := c.state()
		subscription.Leaving = subscription.Leaving || ch.closed
		state.Consumers = append(state.Consumers, subscription)
	}
	return state
}

// withoutRedelivered removes the holdings of the given consumers whose messages were delivered again.
// Their requeues have taken effect, and a stream has no delivery counts that would show it.
func withoutRedelivered(holdings []link.Holding, consumers map[uint64]bool) []link.Holding {
	if len(consumers) == 0 {
		return holdings
	}
	latest := map[[2]uint64]uint64{} // tags by consumer and sequence
	for _, h := range holdings {
		if consumers[h.Consumer] {
			latest[[2]uint64{h.Consumer, h.Sequence}] = h.Tag
		}
	}
	return slices.DeleteFunc(holdings, func(h link.Holding) bool { return latest[[2]uint64{h.Consumer, h.Sequence}] > h.Tag })
}
