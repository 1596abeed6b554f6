package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// corruptSnapshots flips a bit in the given file of up to limit snapshots, newest first.
func corruptSnapshots(t *testing.T, n *testNode, file string, limit int) {
	t.Helper()
	list, err := n.stores.Snapshots.List()
	if err != nil || len(list) == 0 {
		t.Fatalf("got %d snapshots, error %v; want at least one", len(list), err)
	}
	for _, meta := range list[:min(limit, len(list))] {
		must(t, vfs.FlipBit(vfs.OS{}, filepath.Join(n.config.DataDir, "snapshots", meta.ID, file), 7))
	}
}

// compactLog proposes entries and takes snapshots until n has compacted its log and retains the
// maximum number of snapshots.
func compactLog(t *testing.T, leader, n *testNode) {
	t.Helper()
	eventually(t, "the log to be compacted", func() bool {
		proposeMany(t, leader, 0, 30)
		must(t, n.Barrier(t.Context()))
		_ = n.Snapshot()
		first, _ := n.stores.Log.FirstIndex()
		list, _ := n.stores.Snapshots.List()
		return first > 1 && len(list) == storage.RetainedSnapshots
	})
}

// withSmallLog lowers the snapshot and segment sizes, so that snapshots happen during a test.
func withSmallLog(configs []Config) []Config {
	for i := range configs {
		configs[i].SnapshotBytes, configs[i].SegmentBytes = 16<<10, 8<<10
	}
	return configs
}

func countMovedAside(t *testing.T, n *testNode) (snapshots, logs int) {
	t.Helper()
	s, err := filepath.Glob(filepath.Join(n.config.DataDir, "snapshots", "*.damaged"))
	l, err2 := filepath.Glob(filepath.Join(n.config.DataDir, "log*.damaged-*"))
	must(t, errors.Join(err, err2))
	return len(s), len(l)
}

// requireRecovered waits for a node's quarantine to end and compares its entries with the leader's.
func requireRecovered(t *testing.T, restarted, leader *testNode) {
	t.Helper()
	eventually(t, "the end of the quarantine", func() bool { return !restarted.eligibility.Quarantined.Load() })
	if err := restarted.Barrier(t.Context()); err != nil || !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
		t.Errorf("barrier error %v; got %d entries, want %d", err, len(restarted.fsm.all()), len(leader.fsm.all()))
	}
}

func TestRule18NodeWithoutReadableSnapshotFetchesState(t *testing.T) {
	for _, c := range []struct{ log, file string }{{"segments", "stream"}, {"segments", "meta"}, {"bolt", "layout"}} {
		t.Run(c.log+"/"+c.file, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				configs = withSmallLog(configs)
				for i := range configs {
					configs[i].LogStore = c.log
				}
				nodes := startThree(t, configs)
				leader := leaderOf(t, nodes)
				victim := without(nodes, leader)[0]
				compactLog(t, leader, victim)
				victim.stop(t)
				corruptSnapshots(t, victim, c.file, storage.RetainedSnapshots)
				restarted := start(t, victim.config)
				if s, l := countMovedAside(t, restarted); s != storage.RetainedSnapshots || l != 1 {
					t.Errorf("unexpected files moved aside: %d snapshots and %d logs", s, l)
				}
				requireRecovered(t, restarted, leader)
			})
		})
	}
}

func TestCorruptNewestSnapshotFallsBackToOlder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		configs = withSmallLog(configs)
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		victim := without(nodes, leader)[0]
		compactLog(t, leader, victim)
		victim.stop(t)
		corruptSnapshots(t, victim, "stream", 1)
		restarted := start(t, victim.config)
		if restarted.eligibility.Quarantined.Load() {
			t.Error("the node is quarantined although nothing is missing")
		}
		if s, l := countMovedAside(t, restarted); s != 1 || l != 0 {
			t.Errorf("unexpected files moved aside: %d snapshots and %d logs", s, l)
		}
		requireRecovered(t, restarted, leader)
	})
}

// After an install, the entries that follow the older snapshot are gone. A node that falls back to
// that snapshot must not vote.
func TestRule18OlderSnapshotWithoutLogQuarantinesNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, withSmallLog(configs))
		leader := leaderOf(t, nodes)
		victim := without(nodes, leader)[0]
		compactLog(t, leader, victim)
		last, _ := victim.stores.Log.LastIndex()
		victim.stop(t)
		eventually(t, "the leader to compact its log past the follower's end", func() bool {
			proposeMany(t, leader, 0, 30)
			_ = leader.Snapshot()
			first, _ := leader.stores.Log.FirstIndex()
			return first > last+1
		})
		victim.config.SnapshotBytes = 1 << 30 // the follower takes no snapshot itself
		victim = start(t, victim.config)
		must(t, victim.Barrier(t.Context()))
		victim.stop(t)
		list, _ := victim.stores.Snapshots.List()
		if len(list) < 2 || list[0].Index <= last || list[1].Index > last {
			t.Fatalf("bad setup: %d snapshots, newest at %d and oldest at %d; want them on both sides of %d", len(list), list[0].Index,
				list[len(list)-1].Index, last)
		}
		corruptSnapshots(t, victim, "stream", 1)
		restarted := start(t, victim.config)
		if s, l := countMovedAside(t, restarted); s != 1 || l != 1 {
			t.Errorf("unexpected files moved aside: %d snapshots and %d logs", s, l)
		}
		requireRecovered(t, restarted, leader)
	})
}

func soloConfig(t *testing.T) Config {
	return Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1,
		SnapshotBytes: 16 << 10, SegmentBytes: 8 << 10}
}

func TestCorruptSnapshotsOnStandaloneNode(t *testing.T) {
	t.Parallel()
	n := start(t, soloConfig(t))
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	compactLog(t, n, n)
	had := n.fsm.all()
	n.stop(t)

	corruptSnapshots(t, n, "stream", 1)
	n = start(t, n.config)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), had) {
		t.Errorf("with the older snapshot: barrier error %v; got %d entries, want %d", err, len(n.fsm.all()), len(had))
	}
	_ = n.Snapshot()
	n.stop(t)

	earlier, _ := countMovedAside(t, n) // 0 if the node's own snapshot and this one have replaced it
	refused := n.config
	refused.FSM = &linesFSM{}
	corruptSnapshots(t, n, "stream", storage.RetainedSnapshots)
	refused.Unreadable = func(error) bool { return false }
	if _, err := Open(refused); err == nil || !strings.Contains(err.Error(), "restore snapshot") {
		t.Errorf("got %v, want Open to fail on a restore error that is not corruption", err)
	}
	refused.Unreadable = nil
	for range 2 {
		if _, err := Open(refused); err == nil || !strings.Contains(err.Error(), "alone") || !strings.Contains(err.Error(), "backup") {
			t.Errorf("without a readable snapshot: got %v, want advice to restore a backup", err)
		}
	}
	if s, l := countMovedAside(t, n); s != earlier || l != 0 {
		t.Errorf("a refused start moved files aside: %d snapshots and %d logs", s-earlier, l)
	}
}

func TestStandaloneNodeWithFullLogNeedsNoSnapshot(t *testing.T) {
	t.Parallel()
	c := soloConfig(t)
	c.SnapshotBytes = 1 << 20
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	proposeMany(t, n, 0, 30)
	must(t, n.Snapshot())
	if first, _ := n.stores.Log.FirstIndex(); first != 1 {
		t.Fatalf("got first index %d, want 1", first)
	}
	had := n.fsm.all()
	n.stop(t)
	corruptSnapshots(t, n, "stream", 1)
	n = start(t, n.config)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), had) {
		t.Errorf("barrier error %v; got %d entries, want %d", err, len(n.fsm.all()), len(had))
	}
	if id := snapshotstore.IndexOf("2-30-946684801750-1"); id != 30 {
		t.Error("want index 30 from the snapshot ID, got", id)
	}
	if _, err := os.Stat(filepath.Join(c.DataDir, "snapshots")); err != nil {
		t.Error(err)
	}
}

// One node with missing messages and one failed leader must not prevent the third node from
// leading.
func TestIncompleteNodeVotesButDoesNotLead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		var incomplete [3]atomic.Bool
		for i := range configs {
			configs[i].Incomplete = func() error {
				if incomplete[i].Load() {
					return errors.New("a message file is corrupt")
				}
				return nil
			}
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		victim, intact := without(nodes, leader)[0], without(nodes, leader)[1]
		incomplete[slices.Index(nodes, victim)].Store(true)
		victim.checkRestoredState()
		leader.stop(t)
		eventually(t, "the intact node to lead", func() bool { return intact.Leadership().Local })
		if err := intact.TransferLeadership(t.Context()); err == nil {
			t.Error("a node with missing messages accepted leadership")
		}
		incomplete[slices.Index(nodes, victim)].Store(false)
		eventually(t, "the repaired node to become eligible to lead", func() bool { return !victim.Quarantined() })
	})
}
