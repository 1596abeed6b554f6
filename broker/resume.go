package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// How long a new leader waits for the report of a holder with recorded sessions.
const (
	// lostLeaderWait applies to the previous leader if it is silent, which is then the likely cause of
	// the election.
	lostLeaderWait = 500 * time.Millisecond
	holderWait     = 2 * time.Second
	// A holder that has answered gets sessionWait more for each session of the cluster, up to
	// maxHolderWait, because reports take that long to build and decode on busy nodes.
	sessionWait   = 200 * time.Microsecond
	maxHolderWait = time.Minute
)

// The reasons for which a leader ends a resumable session.
const (
	reasonUnreachable = "the leader lost contact with this node; connect again"
	reasonEnded       = "the connection was closed while the leader changed; connect again"
	reasonNoReceipts  = "the new leader cannot tell which of the connection's requests took effect; connect again"
	reasonReaderGone  = "the cursor or queue of a consumer changed during a leader change; connect again"
	reasonLate        = "this node reached the new leader too late to keep the connection's deliveries; connect again"
)

// resumed is a session that has been admitted again, but has no channels yet.
type resumed struct {
	*attachment
	state *link.SessionState
}

// collectSessions waits for the reports of the holders and admits their sessions. It submits the
// commands that end the other sessions or mark them as late, which the caller must await before it
// calls adopt (rule 28).
func (l *leadership) collectSessions(ctx context.Context, records []fsm.SessionRecord) ([]resumed, error) {
	byHolder := map[string][]fsm.SessionRecord{}
	for _, r := range records {
		if r.Holder != "" { // see awaitClients for the others
			byHolder[r.Holder] = append(byHolder[r.Holder], r)
		}
	}
	l.links.mu.Lock()
	members := maps.Clone(l.links.members)
	l.links.mu.Unlock()
	began, longest := time.Now(), min(holderWait+time.Duration(len(records))*sessionWait, maxHolderWait)
	var sessions []resumed
	for _, server := range sortedKeys(byHolder) {
		m, records := members[server], byHolder[server]
		if m != nil && slices.ContainsFunc(records, func(r fsm.SessionRecord) bool { return r.Late }) {
			l.system.Post(fsm.MarkLate{Holder: server, Late: true})
			continue
		}
		k, late := l.awaitReport(ctx, m, began, longest)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case late:
			l.log.Warn("serving without a node that has not reported its connections", "node", m.nodeID,
				"connections", len(records))
			l.system.Post(fsm.MarkLate{Holder: server, Late: true})
		case k == nil:
			for _, r := range records {
				l.endRecord(r)
			}
		default:
			sessions = append(sessions, k.readmit(records, false)...)
		}
	}
	return sessions, nil
}

// awaitReport returns the member's link once it has a report. It returns nil if the member is late,
// and also if it is gone, as is a nil member.
func (l *leadership) awaitReport(ctx context.Context, m *member, began time.Time,
	longest time.Duration) (k *memberLink, late bool) {
	if m == nil {
		return nil, false
	}
	for _, limit := range []time.Duration{lostLeaderWait, holderWait, longest} {
		select {
		case <-time.After(time.Until(began.Add(limit))):
		case <-ctx.Done():
		case k := <-m.first:
			return k, false
		}
		if len(m.first) > 0 { // a report that has arrived counts even if the time is up
			return <-m.first, false
		}
		if (m.server == l.predecessor || limit == holderWait) && !l.hasHeard(m) {
			break
		}
	}
	return nil, true
}

// hasHeard reports whether a member has answered this leadership, on its link or through Raft.
func (l *leadership) hasHeard(m *member) bool {
	if k := m.current.Load(); k != nil && (k.stream == nil || !k.stream.Heard().IsZero()) {
		return true
	}
	node, knows := l.node.(interface{ Heard(server string) time.Time })
	return knows && node.Heard(m.server).After(l.began)
}

// resumeLate resumes the sessions of a holder that has reported after the leadership began to serve.
// Their deliveries may have gone to other consumers by then.
func (l *leadership) resumeLate(k *memberLink) error {
	records := slices.DeleteFunc(l.machine.SessionRecords(),
		func(r fsm.SessionRecord) bool { return r.Holder != k.member.server })
	sessions := k.readmit(records, true)
	if len(records) > 0 {
		if _, err := l.system.Call(l.context, fsm.MarkLate{Holder: k.member.server}); err != nil {
			return err
		}
	}
	endDisplacedLate(sessions, l.machine.SessionRecords())
	l.rejoin(sessions)
	return nil
}

// readmit admits the reported sessions that may resume. It ends the others, and those among the
// holder's records that were not reported.
func (k *memberLink) readmit(records []fsm.SessionRecord, late bool) (sessions []resumed) {
	l, report := k.leadership, k.report
	k.report = nil
	unclaimed := make(map[fsm.Session]bool, len(records))
	for _, r := range records {
		unclaimed[r.Session] = true
	}
	after := map[fsm.Session]uint64{}
	for i := range report.Sessions {
		if state := &report.Sessions[i]; state.After != 0 {
			after[state.ID] = state.After
		}
	}
	found := l.links.resumption.receipts.Find(after)
	for i := range report.Sessions {
		state := &report.Sessions[i]
		receipts, complete := found[state.ID]
		recorded, reason := unclaimed[state.ID], ""
		switch {
		case late && k.member.ended:
			reason = reasonUnreachable
		case state.After != 0 && !complete:
			reason = reasonNoReceipts
		case !recorded && (state.Recorded || len(receipts) > 0 || consumes(state)), unclaimed[tombstoneOf(state.ID)]:
			reason = reasonEnded
		case late && holdsAnything(state):
			reason = reasonLate
		}
		a := k.newAttachment(state.Lane)
		if complete { // also before an End, so that the client is told what took effect
			for i, r := range receipts {
				receipts[i].Outcome = nameFullQueue(k.leadership.machine, state.Client.Protocol, r.Outcome, r.Queue)
			}
			a.event(&link.Event{Kind: link.Receipts, Receipts: receipts})
		}
		if reason == "" {
			reason = a.readmit(state, recorded)
		}
		if reason != "" {
			l.log.Info("closing connection", "connection", sessionName(state.ID), "peer", state.Client.Peer,
				"reason", reason)
			a.refuse(state, recorded, reason)
			continue
		}
		delete(unclaimed, state.ID)
		sessions = append(sessions, resumed{a, state})
	}
	for _, r := range records {
		if unclaimed[r.Session] {
			l.endRecord(r)
		}
	}
	return sessions
}

// readmit gives the attachment the session that a report describes. It returns why the session may
// not resume, or "".
func (a *attachment) readmit(state *link.SessionState, recorded bool) (reason string) {
	a.handling.Lock()
	defer a.handling.Unlock()
	s, id := a.newSession(&state.Client), new(auth.Identity)
	s.ID, s.Connected, s.Vhost, s.owns = state.ID, state.Connected, state.Vhost, true
	s.resuming.Store(true)
	if err := id.UnmarshalBinary(state.Identity); err != nil {
		return err.Error()
	}
	a.shareDecisions(id, state.Decisions)
	if err := s.leadership.readmit(s, id); err != nil {
		return err.Error()
	}
	if !recorded {
		a.record()
	}
	a.updateGate(false)
	a.spent.Add(state.Spent)
	// An unread delivery at QoS 1 or 2 would be unacknowledged.
	unacked := slices.ContainsFunc(state.Channels, func(ch link.ChannelState) bool { return len(ch.Holdings) > 0 })
	a.qos0.Delivered(int(state.Spent), s.mqttID != "" && !unacked)
	a.link.attach(a)
	return ""
}

// consumes reports whether a session has consumers or deliveries, which it can only get once it is
// recorded.
func consumes(s *link.SessionState) bool {
	return slices.ContainsFunc(s.Channels, func(ch link.ChannelState) bool {
		return len(ch.Holdings)+len(ch.Consumers) > 0 || ch.ReplyAddress != ""
	})
}

// holdsAnything reports whether a session has something that others could have taken or missed while
// it was absent: a delivery, an exclusive consumer, the active member of a group, or a reply address.
func holdsAnything(s *link.SessionState) bool {
	return slices.ContainsFunc(s.Channels, func(ch link.ChannelState) bool {
		return len(ch.Holdings) > 0 || ch.ReplyAddress != "" ||
			slices.ContainsFunc(ch.Consumers, func(c link.Subscription) bool {
				return c.Consumer.Exclusive || c.Stream != nil && c.Stream.Member.Active
			})
	})
}

// endRecords ends the recorded sessions that match.
func (l *leadership) endRecords(matches func(*fsm.SessionRecord) bool) {
	for _, r := range l.machine.SessionRecords() {
		if matches(&r) {
			l.endRecord(r)
		}
	}
}

// endRecord ends a recorded session that this leadership has not admitted.
func (l *leadership) endRecord(r fsm.SessionRecord) {
	for _, c := range forcedEnd(l.machine, r.Session, r.Holder) {
		l.system.Post(c)
	}
}
