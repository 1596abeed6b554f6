package native

import (
	"strings"
	"testing"
)

func TestAdvice(t *testing.T) {
	member := func(id, state string) MemberStatus {
		return MemberStatus{ID: id, State: state, AppliedIndex: 5_000, CommitIndex: 5_000}
	}
	n1, n2, n3 := member("n1", StateLeader), member("n2", StateFollower), member("n3", StateFollower)
	gone2, gone3 := MemberStatus{ID: "n2", State: StateUnreachable}, MemberStatus{ID: "n3", State: StateUnreachable}
	full, late, joining := n3, n3, member("n4", StateNonvoter)
	full.Alarm, full.DiskFree = "low on disk", 7<<20
	late.AppliedIndex = 5
	follower := member("n1", StateFollower)
	held2, held3, former := member("n2", StateQuarantined), member("n3", StateQuarantined), member("n1", StateQuarantined)
	former.Quarantine = formerMemberReason
	cramped := n3
	cramped.StorageProblem = "needs space"
	for name, c := range map[string]struct {
		leader  string
		members []MemberStatus
		want    string
	}{
		"healthy":           {"n1", []MemberStatus{n1, n2, n3}, ""},
		"alone":             {"n1", []MemberStatus{n1}, ""},
		"not formed":        {"", nil, "is not in a cluster yet"},
		"no majority":       {"", []MemberStatus{follower, gone2, gone3}, "start at least 1 of n2, n3, or check"},
		"one of two":        {"", []MemberStatus{follower, gone2}, "start at least 1 of n2, or check"},
		"joining ones":      {"", []MemberStatus{follower, gone2, gone3, joining}, "start at least 1 of n2, n3, or check"},
		"lost majority":     {"", []MemberStatus{follower, gone2, gone3}, "run warren recover"},
		"two quarantined":   {"", []MemberStatus{follower, held2, held3}, "warren recover --dry-run"},
		"former member":     {"", []MemberStatus{former, gone2, gone3}, "move its data directory aside"},
		"election":          {"", []MemberStatus{follower, n2, gone3}, "wait a few seconds for an election"},
		"one is missing":    {"n1", []MemberStatus{n1, n2, gone3}, "n1 is the leader, but there is no answer from n3: start"},
		"one is gone":       {"n1", []MemberStatus{n1, n2, gone3}, "warren cluster remove"},
		"disk":              {"n1", []MemberStatus{n1, gone2, full}, "blocked: node 'n3': low on disk (7 MiB free)"},
		"storage":           {"n1", []MemberStatus{n1, n2, cramped}, "node 'n3': needs space"},
		"one is far behind": {"n1", []MemberStatus{n1, n2, late}, "wait for n3 to catch up"},
		"one joins":         {"n1", []MemberStatus{n1, n2, n3, joining}, "wait for n4 to catch up"},
	} {
		s := ClusterStatus{NodeID: "n1", Leader: c.leader, Members: c.members}
		if got := s.Advice(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
