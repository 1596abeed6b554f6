package cluster

import (
	"path/filepath"
	"testing"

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
		if err := vfs.FlipBit(vfs.OS{}, segments[0], 8*3000); err != nil {
			t.Fatal(err)
		}
		restarted := start(t, first.config)
		requireRecovered(t, restarted, leaderOf(t, []*testNode{restarted, nodes[1], nodes[2]}))
	})
}
