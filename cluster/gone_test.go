package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// What a node keeps beside its identity may be gone: a check of the file system took it, or somebody who wanted room and read "log".
func TestANodeWhoseLogOrVoteIsGoneIsQuarantined(t *testing.T) {
	for _, gone := range [][]string{{"log"}, {"stable"}, {"log", "stable", "snapshots"}} {
		t.Run(filepath.Join(gone...), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				nodes := startThree(t, configs)
				leader := leaderOf(t, nodes)
				proposeMany(t, leader, 0, 20)
				hurt := without(nodes, leader)[0]
				if err := hurt.Barrier(t.Context()); err != nil {
					t.Fatal(err)
				}
				hurt.stop(t)
				for _, name := range gone {
					if err := os.RemoveAll(filepath.Join(hurt.config.DataDir, name)); err != nil {
						t.Fatal(err)
					}
				}
				back := start(t, hurt.config)
				if !back.transport.quarantined.Load() {
					t.Error("it votes, and has forgotten what it acknowledged")
				}
				caughtUp(t, back, leader)
			})
		})
	}
}

// A log of the other kind is empty: whoever began with that would lose what it had.
func TestANodeKeepsTheKindOfLogThatItWasMadeWith(t *testing.T) {
	for _, kinds := range [][2]string{{"segments", "bolt"}, {"bolt", "segments"}} {
		t.Run(kinds[0], func(t *testing.T) {
			t.Parallel()
			c := soloConfig(t)
			c.LogStore = kinds[0]
			n := start(t, c)
			eventually(t, "leadership", func() bool { return n.Leadership().Local })
			proposeMany(t, n, 0, 5)
			if err := n.Snapshot(); err != nil {
				t.Fatal(err)
			}
			proposeMany(t, n, 5, 10)
			had := n.fsm.all()
			n.stop(t)
			c.LogStore = kinds[1]
			n = start(t, c)
			eventually(t, "leadership", func() bool { return n.Leadership().Local })
			if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), had) {
				t.Errorf("%v, %d entries of %d", err, len(n.fsm.all()), len(had))
			}
		})
	}
}

// A node that was damaged while it waited for the others has lost nothing: it forms the cluster with them.
func TestANodeThatWasDamagedBeforeThereWasAClusterBeginsAnew(t *testing.T) {
	for _, damage := range []struct {
		what string
		do   func(dir string) error
	}{
		{"its log is gone", func(dir string) error { return os.RemoveAll(filepath.Join(dir, "log")) }},
		{"its vote is gone", func(dir string) error { return os.RemoveAll(filepath.Join(dir, "stable")) }},
		{"its log is damaged", func(dir string) error {
			segments, err := filepath.Glob(filepath.Join(dir, "log", "seg-*"))
			if err != nil || len(segments) == 0 {
				return errors.Join(err, errors.New("no segments"))
			}
			return vfs.FlipBit(vfs.OS{}, segments[0], 8)
		}},
	} {
		t.Run(damage.what, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				first := start(t, configs[0])
				first.stop(t)
				if err := damage.do(configs[0].DataDir); err != nil {
					t.Fatal(err)
				}
				nodes := startThree(t, configs)
				eventually(t, "a cluster of all three", func() bool { return len(nodes[0].Voters()) == 3 })
				leaderOf(t, nodes)
			})
		})
	}
}

// A node may be damaged when it has met the cluster and was not taken in yet: the leader takes in only who is empty.
func TestANodeThatWasDamagedBeforeItWasTakenInBeginsAnew(t *testing.T) {
	configs := threeConfigs(t)
	leader := leaderOf(t, startThree(t, configs))
	c := Config{NodeID: "n4", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 3}
	fourth := start(t, c)
	if _, belongs, err := fourth.identity.adopt(leader.ClusterID()); !belongs || err != nil {
		t.Fatal(err)
	}
	fourth.stop(t)
	if err := os.RemoveAll(filepath.Join(c.DataDir, "log")); err != nil {
		t.Fatal(err)
	}
	c.Join = configs[0].Join
	fourth = start(t, c)
	eventually(t, "it to vote", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
}
