package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// These tests cover hashicorp/raft issues that are open or were closed without a fix.

// Issue 404: AddVoter does not wait for the new server to catch up. A node whose disk hangs cannot
// catch up, and must stay a non-voter.
func TestRaftIssue404NodeVotesOnlyWhenCaughtUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		fault, released := vfs.Faulty(vfs.OS{}), make(chan struct{})
		// Block the log's fsyncs from the second on; the first only creates the empty segment.
		fault.Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Nth: 2, Count: -1, Hang: released})
		slow := joining(t, "n4", configs[0])
		slow.Files = fault
		fourth := start(t, slow)
		eventually(t, "the fourth node to become a member", func() bool { return len(leader.Members()) == 4 })
		for range 4 {
			<-time.After(membershipTick)
			if len(leader.Voters()) != 3 {
				t.Errorf("got voters %v, want 3", leader.Voters())
			}
		}
		close(released)
		eventually(t, "the fourth node to become a voter", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
		last, _ := fourth.stores.Log.LastIndex()
		if commit := leader.raft.CommitIndex(); last+1024 < commit {
			t.Errorf("promoted at last index %d, too far behind commit index %d", last, commit)
		}
	})
}

// Issue 522: the leader resends an unreadable snapshot forever, so the followers that need it never
// catch up.
func TestRaftIssue522LeaderReplacesUnreadableSnapshot(t *testing.T) {
	for _, c := range []struct {
		file string
		bad  int
	}{{"stream", 1}, {"layout", storage.RetainedSnapshots}} {
		t.Run(c.file, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				nodes := startThree(t, withSmallLog(configs))
				leader := leaderOf(t, nodes)
				behind := without(nodes, leader)[0]
				last, _ := behind.stores.Log.LastIndex()
				behind.stop(t)
				eventually(t, "the leader to compact its log past the follower's end", func() bool {
					proposeMany(t, leader, 0, 30)
					_ = leader.Snapshot()
					first, _ := leader.stores.Log.FirstIndex()
					return first > last+1
				})
				corruptSnapshots(t, leader, c.file, c.bad)
				restarted := start(t, behind.config)
				within, cancel := context.WithTimeout(t.Context(), testTimeout)
				defer cancel()
				if err := restarted.Barrier(within); err != nil || !slices.Equal(restarted.fsm.all(), leader.fsm.all()) {
					t.Errorf("barrier error %v; got %d entries, want %d", err, len(restarted.fsm.all()), len(leader.fsm.all()))
				}
				aside, _ := filepath.Glob(filepath.Join(leader.config.DataDir, "snapshots", "*.damaged"))
				if len(aside) == 0 {
					t.Error("the leader did not set the corrupt snapshot aside")
				}
			})
		})
	}
}

// Issue 524: a server that is unaware of its removal runs for election with ever higher terms.
func TestRaftIssue524RemovedServerDoesNotDisruptLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		removed := without(nodes, leader)[0]
		before := leader.Leadership()
		must(t, leader.Remove(t.Context(), removed.static.NodeID))
		election := leader.Node.config.Timing.Election
		for round := range 2 {
			for end := time.Now().Add(4 * election); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
				if now := leader.Leadership(); now.Term != before.Term || !now.Local {
					t.Fatalf("round %d: leadership changed from %+v to %+v", round, before, now)
				}
			}
			must(t, leader.propose(t, "x"))
			if round == 0 {
				removed.stop(t)
				removed = start(t, removed.config)
			}
		}
	})
}

// Issue 696: a leadership transfer that never completes leaves a leader that accepts no entries.
func TestRaftIssue696LeaderWorksAfterFailedTransfer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, time.Minute)
		leader := leaderOf(t, nodes)
		hung := without(nodes, leader)[0]
		answer := make(chan struct{})
		faults[hung].Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Count: -1, Hang: answer})
		defer close(answer)
		must(t, leader.propose(t, "unwritable on the target"))
		err := leader.callRaft(t.Context(), func() raft.Future {
			return leader.raft.LeadershipTransferToServer(raft.ServerID(hung.server), raft.ServerAddress(hung.server))
		})
		if err == nil {
			t.Fatal("leadership was transferred to a node that cannot write")
		}
		eventually(t, "a proposal to succeed", func() bool {
			n := leaderOf(t, without(nodes, hung))
			err := n.propose(t, "after")
			if err != nil && !errors.Is(err, ErrNotWritten) {
				t.Fatal(err)
			}
			return err == nil
		})
	})
}

// Repeated transfers to a follower whose replication is stuck must not block Raft's transfer
// goroutine, because Raft rejects proposals for as long as that runs.
func TestRepeatedTransferToStuckFollowerLeavesLeaderWorking(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, time.Minute)
		leader := leaderOf(t, nodes)
		hung := without(nodes, leader)[0]
		answer := make(chan struct{})
		faults[hung].Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Count: -1, Hang: answer})
		defer close(answer)
		for range 5 { // fill the pipeline
			must(t, leader.propose(t, "unwritable on the target"))
		}
		for range 2 {
			if err := leader.transferTo(t.Context(), raft.ServerID(hung.server)); err == nil {
				t.Fatal("leadership was transferred to a node that cannot write")
			}
		}
		synctest.Wait()
		if err := leader.propose(t, "after"); err != nil {
			t.Errorf("after two failed transfers: %v", err)
		}
	})
}

// Issue 695: a heartbeat of a new term must depose a leader only on Raft's main goroutine.
func TestRaftIssue695NewTermHeartbeatSkipsFastPath(t *testing.T) {
	n := start(t, Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1,
		Timing: Timing{time.Minute, time.Minute, time.Minute}}) // no election timeout during the test
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	send := func(term uint64) (fast bool) {
		answers := make(chan raft.RPCResponse, 1)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("other"), Addr: []byte("other")}
		n.transport.SetHeartbeatHandler(func(raft.RPC) { fast = true })
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: header, Term: term}
		must(t, n.transport.Deliver(raft.RPC{Command: heartbeat, RespChan: answers}))
		if !fast {
			<-answers
		}
		return fast
	}
	next := n.raft.CurrentTerm() + 1
	if send(next) {
		t.Error("a heartbeat of a new term took the fast path")
	}
	if n.raft.State() != raft.Follower || n.raft.CurrentTerm() != next {
		t.Errorf("got state %v in term %d, want a follower in the new term", n.raft.State(), n.raft.CurrentTerm())
	}
	if !send(next) {
		t.Error("a heartbeat of the current term did not take the fast path")
	}
}

// After a lost response, a leader sends its snapshot to a follower that has already applied later
// entries, including a membership change. Raft alone would roll the follower's state and
// configuration back.
func TestResentSnapshotIsIgnored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		must(t, leader.Snapshot())
		fourth := start(t, joining(t, "n4", configs[0]))
		eventually(t, "the fourth node to become a voter", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
		proposeMany(t, leader, 20, 30)
		f := without(nodes, leader)[0]
		eventually(t, "the follower to catch up", func() bool { return slices.Equal(f.fsm.all(), leader.fsm.all()) && len(f.Voters()) == 4 })

		list, err := leader.stores.Snapshots.List()
		must(t, err)
		meta, r, err := leader.stores.Snapshots.Open(list[0].ID)
		must(t, err)
		state, err := io.ReadAll(r)
		must(t, errors.Join(err, r.Close()))
		term, applied := leader.raft.CurrentTerm(), f.raft.AppliedIndex()
		resend := func() {
			t.Helper()
			req := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.server), Addr: []byte(leader.server)},
				SnapshotVersion: meta.Version, Term: term, Leader: []byte(leader.server), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
				Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex}
			answer := make(chan raft.RPCResponse, 1)
			rpc := raft.RPC{Command: req, Reader: bytes.NewReader(state), RespChan: answer}
			must(t, f.transport.Deliver(rpc))
			if a := <-answer; a.Error != nil || !a.Response.(*raft.InstallSnapshotResponse).Success {
				t.Errorf("got response %+v, error %v; want success", a.Response, a.Error)
			}
			if now := f.raft.AppliedIndex(); now < applied {
				t.Errorf("the applied index went back from %d to %d", applied, now)
			}
			if now := len(f.raft.GetConfiguration().Configuration().Servers); now != 4 {
				t.Errorf("got %d members, want 4", now)
			}
		}
		resend()
		for _, n := range append(without(nodes, f), fourth) {
			n.fail(errors.New("cut off"))
		}
		eventually(t, "the follower to become a candidate", func() bool { return f.raft.State() == raft.Candidate })
		resend()
	})
}
