package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func proposeMany(t *testing.T, n *testNode, from, to int) {
	t.Helper()
	pad := strings.Repeat("x", 1000)
	for i := from; i < to; i++ {
		must(t, n.propose(t, fmt.Sprintf("%d-%s", i, pad)))
	}
}

func TestRule16LogIsRetainedBackToOldestSnapshot(t *testing.T) {
	t.Parallel()
	n := start(t, Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1,
		SnapshotBytes: 20 << 10, SegmentBytes: 8 << 10})
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	var indexes []uint64
	for i := range 4 {
		proposeMany(t, n, i*30, (i+1)*30)
		eventually(t, "a snapshot", func() bool {
			s := n.Stats().SnapshotIndex
			return s > 0 && !slices.Contains(indexes, s)
		})
		indexes = append(indexes, n.Stats().SnapshotIndex)
	}
	list, err := n.stores.Snapshots.List()
	if err != nil || len(list) != storage.RetainedSnapshots {
		t.Fatalf("got %d snapshots, error %v; want RetainedSnapshots", len(list), err)
	}
	first, err := n.stores.Log.FirstIndex()
	if oldest := list[len(list)-1].Index; err != nil || first > oldest+1 {
		t.Errorf("the log starts at %d, leaving a gap after the oldest snapshot at %d", first, oldest)
	}
	if first <= 1 {
		t.Error("the log was never compacted")
	}
}

func TestLaggingFollowerInstallsSnapshot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].SnapshotBytes, configs[i].SegmentBytes = 16<<10, 8<<10
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		behind := without(nodes, leader)[0]
		behind.stop(t)
		proposeMany(t, leader, 0, 150)
		eventually(t, "the leader's log to be compacted", func() bool {
			_ = leader.Snapshot()
			first, _ := leader.stores.Log.FirstIndex()
			if first <= 20 {
				_ = leader.propose(t, strings.Repeat("y", 1000))
			}
			return first > 20
		})
		restarted := start(t, behind.config)
		must(t, restarted.Barrier(t.Context()))
		if !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
			t.Errorf("got %d entries, want %d", len(restarted.fsm.all()), len(leader.fsm.all()))
		}
		eventually(t, "the follower's log to start after the snapshot", func() bool {
			first, _ := restarted.stores.Log.FirstIndex()
			return first == 0 || first > 20
		})
	})
}

func TestBoltLogSurvivesRestarts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		configs = withSmallLog(configs)
		for i := range configs {
			configs[i].LogStore = "bolt"
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 50)
		must(t, leader.Snapshot())
		proposeMany(t, leader, 50, 60)
		want := leader.fsm.all()
		for range 2 {
			for _, n := range nodes {
				n.stop(t)
			}
			nodes = startThree(t, configs)
			leaderOf(t, nodes)
			for _, n := range nodes {
				if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), want) {
					t.Errorf("%s: barrier error %v; got %d entries, want %d", n.static.NodeID, err, len(n.fsm.all()), len(want))
				}
			}
		}
	})
}

func TestRule18CorruptLogQuarantinesUntilCaughtUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		victim := without(nodes, leader)[0]
		must(t, victim.Barrier(t.Context()))
		victim.stop(t)
		segments, err := filepath.Glob(filepath.Join(victim.config.DataDir, "log", "seg-*"))
		if err != nil || len(segments) == 0 {
			t.Fatal(err, "no segments")
		}
		must(t, vfs.FlipBit(vfs.OS{}, segments[0], 8*3000))
		restarted := start(t, victim.config)
		if !restarted.eligibility.Quarantined.Load() {
			t.Fatal("the node is not quarantined")
		}
		if _, err := os.Stat(filepath.Join(victim.config.DataDir, "log.damaged-2")); err != nil {
			t.Error("the corrupt log was not kept:", err)
		}
		eventually(t, "the end of the quarantine", func() bool { return !restarted.eligibility.Quarantined.Load() })
		if err := restarted.Barrier(t.Context()); err != nil || !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
			t.Errorf("barrier error %v; got %d entries, want %d", err, len(restarted.fsm.all()), len(leader.fsm.all()))
		}
		if restarted.identity.Get().Quarantined != "" || !slices.Contains(leader.Voters(), restarted.server) {
			t.Error("the node is still marked as quarantined, or is no longer a voter")
		}
	})
}

// An unreadable sector is detected at the next start at the latest, when the whole log is read.
func TestRule18UnreadableLogQuarantinesUntilCaughtUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		victim := without(nodes, leader)[0]
		victim.stop(t)
		// Fail the first read of a segment's contents, which follows the read of its header.
		victim.config.Files = vfs.Faulty(vfs.OS{}, vfs.Rule{Op: vfs.OpRead, Path: "seg-*", Nth: 2})
		restarted := start(t, victim.config)
		if reason := restarted.identity.Get().Quarantined; !strings.Contains(reason, "input/output error") {
			t.Fatalf("got quarantine reason %q, want an I/O error", reason)
		}
		eventually(t, "the end of the quarantine", func() bool { return !restarted.eligibility.Quarantined.Load() })
		if err := restarted.Barrier(t.Context()); err != nil || !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
			t.Errorf("barrier error %v; got %d entries, want %d", err, len(restarted.fsm.all()), len(leader.fsm.all()))
		}
	})
}

// A node that has lost both copies of its vote could vote twice in one term.
func TestRule18LostVoteQuarantinesUntilCaughtUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		victim := without(nodes, leader)[0]
		victim.stop(t)
		dir := filepath.Join(victim.config.DataDir, "stable")
		for _, name := range []string{"stable.db", "copy"} {
			info, err := os.Stat(filepath.Join(dir, name))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), make([]byte, info.Size()), 0o600)
			}
			must(t, err)
		}
		restarted := start(t, victim.config)
		if !restarted.eligibility.Quarantined.Load() || !strings.Contains(restarted.identity.Get().Quarantined, filepath.Join(dir, "stable.db")) {
			t.Fatalf("got quarantine reason %q, want one that names stable.db", restarted.identity.Get().Quarantined)
		}
		eventually(t, "the end of the quarantine", func() bool { return !restarted.eligibility.Quarantined.Load() })
		if err := restarted.Barrier(t.Context()); err != nil || !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
			t.Errorf("barrier error %v; got %d entries, want %d", err, len(restarted.fsm.all()), len(leader.fsm.all()))
		}
	})
}

// restartTwice restarts a node twice, waiting each time until the leader has recorded the boot.
func restartTwice(t *testing.T, n, leader *testNode) *testNode {
	t.Helper()
	for range 2 {
		n.stop(t)
		n = start(t, n.config)
		eventually(t, "the leader to record the boot", func() bool {
			return leader.identity.Get().Peers[n.server].Boots == n.identity.Get().Boots
		})
	}
	return n
}

// The restored data directory was copied either two starts or one start ago. In the second case its
// boot counter equals the one that peers know.
func TestRule18OutdatedDirectoryVotesOnlyWhenCaughtUp(t *testing.T) {
	for _, ago := range []uint64{2, 1} {
		t.Run(fmt.Sprint(ago), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				nodes := startThree(t, configs)
				leader := leaderOf(t, nodes)
				n := without(nodes, leader)[0]
				n = restartTwice(t, n, leader)
				proposeMany(t, leader, 0, 5)
				n.stop(t)
				last := n.identity.Get().Boots
				must(t, n.identity.Update(func(v *peer.Record) { v.Boots, v.Peers = last-ago, nil }))
				restarted := start(t, n.config)
				eventually(t, "a higher boot counter and the end of the quarantine", func() bool {
					return restarted.identity.Get().Boots > last && !restarted.eligibility.Quarantined.Load() && !leader.streams.IsStale(restarted.server)
				})
			})
		})
	}
}

// gatedNetwork fails outbound dials until open is set. Inbound connections always work.
type gatedNetwork struct {
	Network
	open atomic.Bool
}

func (g *gatedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if !g.open.Load() {
		return nil, errors.New("outbound connections are blocked")
	}
	return g.Network.Dial(ctx, address)
}

// A node that the leader contacts right away has no other reason to dial, but must still learn that
// its data directory is outdated.
func TestRule18OutdatedDirectoryIsDetectedWhenLeaderDialsFirst(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		n := without(nodes, leader)[0]
		n = restartTwice(t, n, leader)
		n.stop(t)
		must(t, n.identity.Update(func(v *peer.Record) { v.Boots, v.Peers = 1, nil }))
		gate := &gatedNetwork{Network: n.config.Network}
		n.config.Network = gate
		restarted := start(t, n.config)
		eventually(t, "a leader", func() bool { return restarted.Leadership().Server == leader.server })
		gate.open.Store(true)
		eventually(t, "a higher boot counter and the end of the quarantine", func() bool {
			return restarted.identity.Get().Boots > 3 && !restarted.eligibility.Quarantined.Load() && !leader.streams.IsStale(restarted.server)
		})
	})
}

func TestStandaloneNodeRefusesCorruptLog(t *testing.T) {
	c := Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1}
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	proposeMany(t, n, 0, 20)
	n.stop(t)
	segments, _ := filepath.Glob(filepath.Join(c.DataDir, "log", "seg-*"))
	must(t, vfs.FlipBit(vfs.OS{}, segments[0], 8*3000))
	c.FSM = &linesFSM{}
	if _, err := Open(c); err == nil || !strings.Contains(err.Error(), "backup") {
		t.Errorf("with a corrupt log: got %v, want advice to restore a backup", err)
	}
}

// Corrupt entries that the snapshot covers are no loss, so even a standalone node must start.
func TestCorruptionCoveredBySnapshotIsTolerated(t *testing.T) {
	c := Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1, SegmentBytes: 8 << 10}
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	proposeMany(t, n, 0, 20)
	must(t, n.Snapshot())
	proposeMany(t, n, 20, 30)
	want := n.fsm.all()
	n.stop(t)
	segments, _ := filepath.Glob(filepath.Join(c.DataDir, "log", "seg-*"))
	must(t, vfs.FlipBit(vfs.OS{}, segments[0], 8*3000))
	again := start(t, c)
	eventually(t, "leadership", func() bool { return again.Leadership().Local })
	if err := again.Barrier(t.Context()); err != nil || !slices.Equal(again.fsm.all(), want) {
		t.Errorf("barrier error %v; got %d entries, want %d", err, len(again.fsm.all()), len(want))
	}
}

// startFaulty starts three nodes with fault-injecting disks. A timeout of 0 selects testTimeout.
func startFaulty(t *testing.T, configs []Config, timeout time.Duration) ([]*testNode, map[*testNode]*vfs.Fault) {
	faults := map[*testNode]*vfs.Fault{}
	var nodes []*testNode
	for _, c := range configs {
		fault := vfs.Faulty(vfs.OS{})
		c.Files, c.DiskTimeout = fault, timeout
		n := start(t, c)
		nodes, faults[n] = append(nodes, n), fault
	}
	return nodes, faults
}

// hashicorp/raft issues 503, 614, 666 and 683: a leader whose disk hangs or fails keeps sending
// heartbeats.
func TestRule19LeaderWithFailingDiskIsReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, 0)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 1) // make sure that the followers have the configuration
		faults[leader].Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Count: -1, Err: errors.New("input/output error")})
		if err := leader.propose(t, "x"); err == nil {
			t.Error("a leader that cannot write committed an entry")
		}
		select {
		case <-leader.Failed():
		case <-time.After(testTimeout):
			t.Fatal("the node did not fail")
		}
		if leader.Err() == nil || !strings.Contains(leader.Err().Error(), "input/output") {
			t.Error(leader.Err())
		}
		next := leaderOf(t, without(nodes, leader))
		if err := next.propose(t, "y"); err != nil {
			t.Error(err)
		}
	})
}

// A hung fsync never returns, and can block Raft's main goroutine.
func TestRule19LeaderWithHungDiskIsReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, 2*time.Second)
		leader := leaderOf(t, nodes)
		answer := make(chan struct{})
		defer close(answer)
		faults[leader].Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Count: -1, Hang: answer})
		leader.Propose([]byte("x"), func(error) {})
		select {
		case <-leader.Failed():
		case <-time.After(testTimeout):
			t.Fatal("the node did not fail")
		}
		if next := leaderOf(t, without(nodes, leader)); next.propose(t, "y") != nil {
			t.Error("the new leader cannot commit")
		}
	})
}

// Raft panics if it cannot persist its term. The node must fail with an error that an operator or
// service manager can act on.
func TestRule19FailedTermWriteFailsNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, 0)
		follower := without(nodes, leaderOf(t, nodes))[0]
		faults[follower].Add(vfs.Rule{Op: vfs.OpSync, Path: "copy", Count: -1, Err: errors.New("input/output error")})
		leader := leaderOf(t, nodes)
		next := without(without(nodes, leader), follower)[0]
		leader.stop(t) // starts a new term, with or without the follower's vote
		select {
		case <-follower.Failed():
		case <-time.After(testTimeout):
			t.Fatal("the node did not fail")
		}
		if follower.Err() == nil || !strings.Contains(follower.Err().Error(), "input/output") {
			t.Error(follower.Err())
		}
		if next.Err() != nil {
			t.Error(next.Err())
		}
	})
}

func TestRule18QuarantineBlocksOutboundElectionRPCs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		n := without(nodes, leader)[0]
		n.eligibility.Quarantined.Store(true)
		defer n.eligibility.Quarantined.Store(false)
		id, to := raft.ServerID(leader.server), raft.ServerAddress(leader.server)
		if n.transport.RequestVote(id, to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}) == nil ||
			n.transport.RequestPreVote(id, to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}) == nil ||
			n.transport.TimeoutNow(id, to, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}) == nil {
			t.Error("a quarantined node sent an election RPC")
		}
	})
}
