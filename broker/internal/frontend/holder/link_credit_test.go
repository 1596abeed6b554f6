package holder

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// silentLeader records limits and settlements, and answers nothing.
type silentLeader struct {
	link.Leader
	limits, settlements      int
	limit, limitAtSettlement uint64
}

func (l *silentLeader) Notify(_ uint64, n *link.Notice) {
	if n.Kind == link.SetLimit {
		l.limits, l.limit = l.limits+1, n.Limit.Total
	}
}

func (l *silentLeader) Settle(uint64, *link.Settlement) {
	l.settlements, l.limitAtSettlement = l.settlements+1, l.limit
}

func TestLimitsAreCoalescedAndBounded(t *testing.T) {
	leader, c := new(silentLeader), new(consumer)
	s := &Session{holder: new(Holder), uplink: &uplink{leader: leader}, ready: true}
	ch := &Channel{session: s}
	ch.byTag.Set("c", c)
	EnableCredit(ch)
	c.credit = ch.newCredit(c)
	limit := uint64(0)
	for limit < 100 {
		limit++
		ch.pushSettlement(fsm.Acknowledge, false, delivery{})
		SetLimit(ch, "c", limit)
	}
	s.flush()
	if leader.limits != 1 || leader.settlements != 1 || leader.limit != limit {
		t.Fatalf("after interleaved acknowledgements: %+v", leader)
	}
	raise := func() { limit++; SetLimit(ch, "c", limit); s.flush() }
	if n := testing.AllocsPerRun(100, raise); n > 0 {
		t.Errorf("a limit makes %v allocations", n)
	}
	for range 3 * maxUnconfirmedLimits {
		raise()
	}
	if leader.limits != maxUnconfirmedLimits || s.limits.changed.len() != 1 {
		t.Fatalf("%d limits were sent, and %d wait", leader.limits, s.limits.changed.len())
	}
	SetLimit(ch, "c", 0)
	ch.pushSettlement(fsm.Return, false, delivery{})
	s.flush()
	if leader.settlements != 2 || leader.limitAtSettlement != 0 {
		t.Fatalf("the lowered limit did not precede the requeue: %+v", leader)
	}
	raise()
	s.limitsConfirmed()
	s.flush()
	if leader.limit != limit {
		t.Errorf("after a confirmation the leader has limit %d, want %d", leader.limit, limit)
	}
}
