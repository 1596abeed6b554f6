package fsm

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// applySession applies the commands that concern session records and changes of leader.
func (m *model) applySession(c Command) Result {
	switch c := c.(type) {
	case *LeaderStarted:
		clear(m.records)
		m.beginLeadership(c.Leader, c.Cold, c.Boots)
		for _, q := range m.queues {
			for i := range q.live {
				q.live[i].claimed = false
			}
			if c.Cold && q.autoDelete && len(q.live) > 0 && !m.isHeld(q) && m.featureLevel >= LevelGuards {
				q.hadConsumer = false
			}
			m.keepReady(q)
			m.enforceLimits(q)
		}
	case *LeaderResumed:
		m.beginLeadership(c.Leader, false, c.Boots)
	case *OpenSession:
		if m.records[c.Session] == nil {
			m.records[c.Session] = &SessionRecord{Session: c.Session, Holder: c.Holder}
		}
	case *MarkLate:
		for _, r := range m.records {
			if r.Holder == c.Holder {
				r.Late = c.Late
			}
		}
	}
	return Result{}
}

func (m *model) beginLeadership(leader string, cold bool, boots []MemberBoot) {
	m.leader, m.cursor = leader, dropCursor{}
	for key := range m.uploads {
		if m.records[key.session] == nil {
			m.dropUpload(key)
		}
	}
	for _, q := range m.queues {
		q.redeliveryMark = min(q.mark, q.last)
		q.mark, q.pendingClaims = q.redeliveryMark, 0
		if q.inUse || cold {
			q.inUse, q.since = false, m.clock
		}
	}
	m.recordBoots(boots)
}

// checkSessions compares what a leader reads in order to resume sessions with the model.
func (m *model) checkSessions(t *rapid.T, machine *Machine) {
	records := machine.SessionRecords()
	want := slices.SortedFunc(maps.Keys(m.records), compareSessions)
	if !slices.EqualFunc(records, want, func(r SessionRecord, id Session) bool { return r == *m.records[id] }) {
		t.Fatalf("got records %v, want those of %v", records, want)
	}
	var claimed []uint64
	owners := map[uint64][]Session{}
	for _, q := range m.queues {
		if slices.ContainsFunc(q.live, func(x modelMessage) bool { return x.claimed }) {
			claimed = append(claimed, q.number)
		}
		if q.exclusive && m.records[q.owner] == nil {
			owners[q.owner.Term] = append(owners[q.owner.Term], q.owner)
		}
		q.checkDeliveryCounts(t, machine)
	}
	if got := machine.ClaimedQueues(); !slices.Equal(got, claimed) {
		t.Fatalf("ClaimedQueues() = %v, want %v", got, claimed)
	}
	for term := range m.term + 1 {
		oldest := owners[term][:min(2, len(owners[term]))]
		slices.SortFunc(oldest, func(a, b Session) int { return cmp.Compare(a.Number, b.Number) })
		if got, want := machine.Owners(term, 2), slices.Compact(oldest); !slices.Equal(got, want) {
			t.Fatalf("Owners(%d, 2) = %v, want %v", term, got, want)
		}
	}
}

// checkDeliveryCounts asks for every sequence of the queue and one beyond each end, in descending
// order.
func (q *modelQueue) checkDeliveryCounts(t *rapid.T, machine *Machine) {
	var sequences []uint64
	want := slices.Repeat([]int64{-1}, int(q.last)+2)
	for sequence := range q.last + 2 {
		sequences = append(sequences, q.last+1-sequence)
	}
	for _, x := range q.live {
		want[q.last+1-x.Sequence] = int64(x.DeliveryCount)
	}
	if got := machine.DeliveryCounts(q.number, sequences); !slices.Equal(got, want) {
		t.Fatalf("DeliveryCounts(%d, %v) = %v, want %v", q.number, sequences, got, want)
	}
}

// sessionCommand draws a command that mostly concerns what sessions keep when the leader changes.
func (d drawer) sessionCommand() Command {
	if d.m.featureLevel < LevelSessions {
		return d.raise()
	}
	holder := drawOf(d, "holder", "n1", "n2")
	switch drawOf(d, "session command", "open", "open", "exclusive", "exclusive", "limited", "resume", "drop", "late",
		"start", "gone", "part", "claim", "publish", "settle", "steps", "other") {
	case "open":
		return &OpenSession{Session: d.session(), Holder: holder}
	case "exclusive":
		return &PutQueue{Vhost: 1, Name: d.queueName(), Exclusive: true, Owner: d.session()}
	case "limited":
		return &PutQueue{Vhost: 1, Name: d.queueName(), Durable: true, Arguments: d.limits()}
	case "resume":
		return &LeaderResumed{Leader: holder, Boots: d.boots()}
	case "drop":
		return &DropExclusive{Limit: rapid.Uint32Range(0, 2).Draw(d.T, "limit")}
	case "late":
		return &MarkLate{Holder: holder, Late: d.bool("late")}
	case "start":
		return &LeaderStarted{Leader: holder, Cold: d.bool("cold")}
	case "gone":
		return &ClientGone{Session: d.session()}
	case "part":
		return d.part()
	case "claim":
		return d.claim()
	case "publish":
		return d.publish()
	case "settle":
		return d.settle()
	case "steps":
		return &Steps{List: []Step{{Session: d.session(), First: 1, Command: rapid.Uint32Range(0, 9).Draw(d.T, "command"), Count: 2}}}
	}
	return d.command()
}

// TestSessionsEqualModel is TestMachineEqualsModel with histories that mostly use session records.
func TestSessionsEqualModel(t *testing.T) {
	for range scaled(2, 8) {
		rapid.Check(t, func(t *rapid.T) { playAgainstModel(t, new(counters), drawer.sessionCommand) })
		advanceSeed(t)
	}
}
