package timeline

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

// MaxEvents is the number of events that a Timeline keeps.
const MaxEvents = 200

// Timeline holds the last MaxEvents events. It is safe for concurrent use.
type Timeline struct {
	self string // the observing node

	mu     sync.Mutex
	events []httpapi.Event // oldest first

	leader     string // "" if there is none
	lastLeader string // the most recent leader that was not ""
	term       uint64 // of lastLeader

	asked        time.Time         // when the newest observed status was requested
	members      map[string]member // by node ID; nil before the first status
	featureLevel uint16
}

// member is the last known status of a node. It keeps its conditions while the node is unreachable.
type member struct {
	native.MemberStatus
	unreachable bool
}

// New returns the timeline of a node that starts now.
func New(node, version string) *Timeline {
	t := &Timeline{self: node}
	if version != "" {
		version = " with version " + version
	}
	t.add("node_started", httpapi.Info, node, "node %s started%s", node, version)
	return t
}

// Events returns the events, newest first.
func (t *Timeline) Events() []httpapi.Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	events := slices.Clone(t.events)
	slices.Reverse(events)
	return events
}

func (t *Timeline) add(kind string, severity httpapi.Severity, node, format string, args ...any) {
	if len(t.events) == MaxEvents {
		t.events = slices.Delete(t.events, 0, 1)
	}
	t.events = append(t.events, httpapi.Event{Time: time.Now().UTC(), Kind: kind, Severity: severity, Node: node,
		Summary: fmt.Sprintf(format, args...)})
}

// ObserveLeader records the leader that the node knows now, which is "" if it knows none. reason is
// why the previous leadership ended.
func (t *Timeline) ObserveLeader(leader string, term uint64, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case leader == t.leader && (leader == "" || term == t.term):
		return
	case leader == "" && term == t.term && t.leader != t.self:
		t.add("leader_lost", httpapi.Warning, t.leader, "node %s lost contact with leader %s in term %d", t.self, t.leader, term)
	case leader == "":
		t.add("leader_lost", httpapi.Warning, t.leader, "node %s is no longer the leader", t.leader)
	case leader == t.lastLeader && term == t.term:
		t.add("leader_elected", httpapi.Info, leader, "node %s is still the leader in term %d; there was no election", leader, term)
		reason = ""
	case t.lastLeader == "" || t.lastLeader == leader:
		t.add("leader_elected", httpapi.Info, leader, "node %s is the leader in term %d", leader, term)
	default:
		t.add("leader_elected", httpapi.Info, leader, "the leader changed from %s to %s in term %d", t.lastLeader, leader, term)
	}
	t.events[len(t.events)-1].Reason, t.leader = reason, leader
	if leader != "" {
		t.lastLeader, t.term = leader, term
	}
}

// ObserveStatus records how the members and the feature level have changed. asked is when the
// status was requested; a status that was overtaken by a later request is ignored.
func (t *Timeline) ObserveStatus(s native.ClusterStatus, asked time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if asked.Before(t.asked) {
		return
	}
	current := map[string]native.MemberStatus{}
	for _, m := range s.Members {
		// While a node is being replaced, two members have its ID, and the running one counts.
		if _, twice := current[m.ID]; !twice || m.State != native.StateUnreachable {
			current[m.ID] = m
		}
	}
	first, members := t.members == nil, map[string]member{}
	for _, id := range slices.Sorted(maps.Keys(current)) {
		before, known := t.members[id]
		if !known && !first {
			t.add("member_joined", httpapi.Info, id, "node %s joined the cluster", id)
		}
		members[id] = t.compare(before, current[id])
	}
	for _, id := range slices.Sorted(maps.Keys(t.members)) {
		if _, stays := members[id]; !stays {
			t.add("member_left", httpapi.Info, id, "node %s was removed from the cluster", id)
		}
	}
	if !first && s.FeatureLevel > t.featureLevel {
		t.add("feature_level", httpapi.Info, "", "the cluster reached feature level %d", s.FeatureLevel)
	}
	t.asked, t.members, t.featureLevel = asked, members, max(t.featureLevel, s.FeatureLevel)
}

// conditions lists the faults that a member reports with a reason while they last.
var conditions = []struct {
	kind         string
	severity     httpapi.Severity
	reason       func(*native.MemberStatus) string
	began, ended string
}{
	{"alarm", httpapi.Critical, func(m *native.MemberStatus) string { return m.Alarm },
		"blocks publishing", "no longer blocks publishing"},
	{"disk_stall", httpapi.Warning, func(m *native.MemberStatus) string { return m.DiskStall },
		"has a stalled disk", "no longer has a stalled disk"},
	{"quarantine", httpapi.Warning, func(m *native.MemberStatus) string { return m.Quarantine },
		"is quarantined", "is no longer quarantined"},
	{"storage_problem", httpapi.Warning, func(m *native.MemberStatus) string { return m.StorageProblem },
		"has a storage problem", "no longer has a storage problem"},
}

// compare adds the events of one member, and returns what to remember about it.
func (t *Timeline) compare(before member, now native.MemberStatus) member {
	id := now.ID
	if now.State == native.StateUnreachable {
		if !before.unreachable {
			t.add("member_unreachable", httpapi.Warning, id, "node %s does not answer", id)
		}
		return member{before.MemberStatus, true}
	}
	if before.unreachable {
		t.add("member_reachable", httpapi.Info, id, "node %s answers again", id)
	}
	if before.Version != "" && before.Version != now.Version {
		t.add("version_changed", httpapi.Info, id, "node %s changed from version %s to %s", id, before.Version, now.Version)
	}
	for _, c := range conditions {
		switch was, is := c.reason(&before.MemberStatus), c.reason(&now); {
		case was == "" && is != "":
			t.add(c.kind+"_began", c.severity, id, "node %s %s: %s", id, c.began, is)
		case was != "" && is == "":
			t.add(c.kind+"_ended", httpapi.Info, id, "node %s %s", id, c.ended)
		}
	}
	return member{MemberStatus: now}
}
