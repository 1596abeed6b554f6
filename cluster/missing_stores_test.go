package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// A store can disappear while the identity file survives, for example through fsck or an operator
// who deletes "log" to free space.
func TestMissingStoreQuarantinesNode(t *testing.T) {
	for _, gone := range [][]string{{"log"}, {"stable"}, {"log", "stable", "snapshots"}} {
		t.Run(filepath.Join(gone...), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				nodes := startThree(t, configs)
				leader := leaderOf(t, nodes)
				proposeMany(t, leader, 0, 20)
				victim := without(nodes, leader)[0]
				must(t, victim.Barrier(t.Context()))
				victim.stop(t)
				for _, name := range gone {
					must(t, os.RemoveAll(filepath.Join(victim.config.DataDir, name)))
				}
				restarted := start(t, victim.config)
				if !restarted.eligibility.Quarantined.Load() {
					t.Error("the node is not quarantined although it lost acknowledged state")
				}
				requireRecovered(t, restarted, leader)
			})
		})
	}
}

// Switching to the other log store type would start with an empty log and lose data.
func TestNodeKeepsItsLogStoreType(t *testing.T) {
	for _, kinds := range [][2]string{{"segments", "bolt"}, {"bolt", "segments"}} {
		t.Run(kinds[0], func(t *testing.T) {
			t.Parallel()
			c := soloConfig(t)
			c.LogStore = kinds[0]
			n := start(t, c)
			eventually(t, "leadership", func() bool { return n.Leadership().Local })
			proposeMany(t, n, 0, 5)
			must(t, n.Snapshot())
			proposeMany(t, n, 5, 10)
			had := n.fsm.all()
			n.stop(t)
			c.LogStore = kinds[1]
			n = start(t, c)
			eventually(t, "leadership", func() bool { return n.Leadership().Local })
			if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), had) {
				t.Errorf("barrier error %v; got %d entries, want %d", err, len(n.fsm.all()), len(had))
			}
		})
	}
}

// A node that is corrupted before the cluster forms has lost nothing, and takes part in the
// bootstrap.
func TestCorruptionBeforeBootstrapStartsEmpty(t *testing.T) {
	for _, corruption := range []struct {
		what string
		do   func(dir string) error
	}{
		{"log missing", func(dir string) error { return os.RemoveAll(filepath.Join(dir, "log")) }},
		{"stable store missing", func(dir string) error { return os.RemoveAll(filepath.Join(dir, "stable")) }},
		{"log corrupt", func(dir string) error {
			segments, err := filepath.Glob(filepath.Join(dir, "log", "seg-*"))
			if err != nil || len(segments) == 0 {
				return errors.Join(err, errors.New("no segments"))
			}
			return vfs.FlipBit(vfs.OS{}, segments[0], 8)
		}},
	} {
		t.Run(corruption.what, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				first := start(t, configs[0])
				first.stop(t)
				must(t, corruption.do(configs[0].DataDir))
				nodes := startThree(t, configs)
				eventually(t, "three voters", func() bool { return len(nodes[0].Voters()) == 3 })
				leaderOf(t, nodes)
			})
		})
	}
}

// A node that adopted the cluster ID but was not added yet must start empty after corruption,
// because the leader adds only empty nodes.
func TestCorruptionBeforeJoinStartsEmpty(t *testing.T) {
	configs := threeConfigs(t)
	leader := leaderOf(t, startThree(t, configs))
	c := Config{NodeID: "n4", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 3}
	fourth := start(t, c)
	if _, belongs, err := fourth.identity.AdoptCluster(leader.ClusterID()); !belongs || err != nil {
		t.Fatal(err)
	}
	fourth.stop(t)
	must(t, os.RemoveAll(filepath.Join(c.DataDir, "log")))
	c.Join = configs[0].Join
	fourth = start(t, c)
	eventually(t, "the fourth node to become a voter", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
}
