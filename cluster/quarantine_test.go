package cluster

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// A leader can learn from a voter's late handshake that its own data directory is an old copy.
func TestQuarantinedLeaderStepsDown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		leader.quarantine("the data directory was restored from an old copy")
		eventually(t, "another leader", func() bool {
			l := leader.Leadership()
			return l.Server != "" && !l.Local && leader.raft.State().String() == "Follower"
		})
		eventually(t, "the end of the quarantine", func() bool { return !leader.Quarantined() })
	})
}

// A cluster can grow from a single node, whose configuration never names any peers.
func TestFirstNodeOfGrownClusterRecoversFromPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		configs[0].BootstrapExpect, configs[0].Join = 1, nil
		first := start(t, configs[0])
		eventually(t, "leadership", func() bool { return first.Leadership().Local })
		nodes := []*testNode{first, start(t, configs[1]), start(t, configs[2])}
		eventually(t, "three voters", func() bool { return len(nodes[2].Voters()) == 3 })
		proposeMany(t, leaderOf(t, nodes), 0, 20)
		first.stop(t)
		segments, err := filepath.Glob(filepath.Join(first.config.DataDir, "log", "seg-*"))
		if err != nil || len(segments) == 0 {
			t.Fatal(err, "no segments")
		}
		must(t, vfs.FlipBit(vfs.OS{}, segments[0], 8*3000))
		restarted := start(t, first.config)
		requireRecovered(t, restarted, leaderOf(t, []*testNode{restarted, nodes[1], nodes[2]}))
	})
}

// A stalled leader announces no commit, although it may count an entry that the quarantined node
// acknowledged before its data loss. It also cannot give way to a majority that needs that node.
func TestRule18QuarantineOutlastsStalledLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		disks := map[string]*vfs.Fault{}
		for i := range configs {
			disks[configs[i].NodeID] = vfs.Faulty(vfs.OS{})
			configs[i].Files = disks[configs[i].NodeID]
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 1)
		follower := nodes[(slices.Index(nodes, leader)+1)%len(nodes)]
		follower.quarantine("its log is corrupt")
		resume := make(chan struct{})
		disks[leader.config.NodeID].Add(vfs.Rule{Op: vfs.OpSync, Count: -1, Hang: resume})
		leader.Propose([]byte("unannounced"), func(error) {})
		<-time.After(2 * catchUpDelay)
		if !follower.Quarantined() || !leader.Leadership().Local {
			t.Errorf("got quarantined %t and leading %t, want both", follower.Quarantined(), leader.Leadership().Local)
		}
		close(resume)
		eventually(t, "the end of the quarantine", func() bool { return !follower.Quarantined() })
	})
}
