package timeline_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/admin/timeline"
	"github.com/warrenmq/warren/protocol/native"
)

// expecter returns a function that checks the kind and node of the events since its last call.
func expecter(t *testing.T, line *timeline.Timeline) func(want ...string) {
	seen := 0
	return func(want ...string) {
		t.Helper()
		events := line.Events()
		var got []string
		for _, e := range slices.Backward(events[:len(events)-seen]) {
			got = append(got, strings.TrimSpace(e.Kind+" "+e.Node))
		}
		if seen = len(events); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLeaderEvents(t *testing.T) {
	line := timeline.New("n1", "1.0")
	expect := expecter(t, line)
	line.ObserveLeader("", 1, "")
	expect("node_started n1")
	line.ObserveLeader("n2", 2, "")
	line.ObserveLeader("n2", 2, "")
	line.ObserveLeader("n2", 3, "")
	expect("leader_elected n2", "leader_elected n2")
	line.ObserveLeader("", 3, "")
	line.ObserveLeader("", 4, "")
	line.ObserveLeader("n3", 4, "")
	expect("leader_lost n2", "leader_elected n3")
	if got := line.Events()[0].Summary; got != "the leader changed from n2 to n3 in term 4" {
		t.Errorf("got %q", got)
	}
	for term := range uint64(1000) {
		line.ObserveLeader("n3", term, "")
	}
	if events := line.Events(); len(events) != timeline.MaxEvents || !strings.HasSuffix(events[0].Summary, "term 999") {
		t.Errorf("got %d events, the newest being %+v", len(events), events[0])
	}
}

func TestMemberEvents(t *testing.T) {
	type member = native.MemberStatus
	line, at, level := timeline.New("n1", ""), time.Now(), uint16(3)
	expect := expecter(t, line)
	observe := func(members ...member) {
		line.ObserveStatus(native.ClusterStatus{Members: members, FeatureLevel: level}, at)
	}
	n1, n2, stopped := member{ID: "n1"}, member{ID: "n2", Version: "1.0"}, member{ID: "n2", State: native.StateUnreachable}
	observe(n1)
	expect("node_started n1")
	observe(n1, member{ID: "n2", Version: "1.0", Alarm: "a", DiskStall: "for 1 s"})
	observe(n1, member{ID: "n2", Version: "1.0", Alarm: "a", DiskStall: "for 6 s"})
	expect("member_joined n2", "alarm_began n2", "disk_stall_began n2")
	observe(n1, stopped)
	observe(n1, stopped)
	expect("member_unreachable n2") // whether the alarm has ended is unknown
	observe(n1, member{ID: "n2", Version: "1.1", Quarantine: "q", StorageProblem: "s"}, stopped)
	expect("member_reachable n2", "version_changed n2", "alarm_ended n2", "disk_stall_ended n2", "quarantine_began n2",
		"storage_problem_began n2")
	level++
	observe(n1)
	expect("member_left n2", "feature_level")
	at = at.Add(-time.Second)
	observe(n1, n2)
	expect()
}

func TestLostContactIsNotAnElection(t *testing.T) {
	line := timeline.New("n1", "")
	for _, step := range []struct {
		leader       string
		term         uint64
		reason, want string
	}{
		{"n3", 13, "", "node n3 is the leader in term 13/"},
		{"", 13, "silent", "node n1 lost contact with leader n3 in term 13/silent"},
		{"n3", 13, "silent", "node n3 is still the leader in term 13; there was no election/"},
		{"", 14, "election", "node n3 is no longer the leader/election"},
		{"n3", 14, "election", "node n3 is the leader in term 14/election"},
		{"n1", 15, "transfer", "the leader changed from n3 to n1 in term 15/transfer"},
		{"", 15, "no majority", "node n1 is no longer the leader/no majority"},
	} {
		line.ObserveLeader(step.leader, step.term, step.reason)
		if e := line.Events()[0]; e.Summary+"/"+e.Reason != step.want {
			t.Errorf("got %+v, want %q", e, step.want)
		}
	}
}
