package management

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func TestQuorumSeparatesLaggingVotersFromFailedOnes(t *testing.T) {
	q := quorumWithout("n1", native.ClusterStatus{Members: []native.MemberStatus{
		{ID: "n1", State: native.StateLeader, StateHashIndex: 10},
		{ID: "n2", State: native.StateUnreachable},
		{ID: "n3", State: native.StateFollower, StateHashIndex: 9},
		{ID: "n4", State: native.StateFollower, StateHashIndex: 10},
		{ID: "n5", State: native.StateNonvoter},
	}}, 10)
	if q.voters != 4 || q.healthy != 1 || !slices.Equal(q.problems, []string{"n2 is unreachable"}) ||
		!slices.Equal(q.behind, []string{"n3 has applied entry 9 of 10"}) {
		t.Errorf("got %+v", q)
	}
}
