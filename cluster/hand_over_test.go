package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestHandOverRefusesNodesThatCannotLead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 1)
		<-time.After(time.Second)
		expect := func(nodeID, want string) {
			t.Helper()
			_, err := leader.HandOverTo(t.Context(), nodeID, func() func() {
				t.Errorf("proposals were paused for %q", nodeID)
				return func() {}
			})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("hand over to %q: got %v, want %q", nodeID, err, want)
			}
		}
		must(t, leader.raft.AddNonvoter(raft.ServerID("n4@1"), "n4@1", 0, 0).Error())
		expect("n4", "node n4 is not a voter")
		target := without(nodes, leader)[0]
		target.quarantine("its log is corrupt")
		expect(target.config.NodeID, "is quarantined until it has caught up: its log is corrupt")
	})
}
