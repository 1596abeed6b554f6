package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Each test is named after an issue of hashicorp/raft that is open or was closed without a remedy.

// Issue 404: AddVoter does not wait until the new server has caught up. A node whose disk hangs cannot catch up: it is
// a member meanwhile and no voter.
func TestRaftIssue404ANodeVotesOnlyWhenCaughtUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		fault, released := vfs.Faulty(vfs.OS{}), make(chan struct{})
		fault.Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Nth: 2, Count: -1, Hang: released}) // the first is of an empty segment
		slow := joining(t, "n4", configs[0])
		slow.Files = fault
		fourth := start(t, slow)
		eventually(t, "it to be a member", func() bool { return len(leader.Members()) == 4 })
		for range 4 {
			<-time.After(membershipTick)
			if len(leader.Voters()) != 3 {
				t.Errorf("voters are %v", leader.Voters())
			}
		}
		close(released)
		eventually(t, "it to vote", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
		last, _ := fourth.stores.log.LastIndex()
		if commit := leader.raft.CommitIndex(); last+1024 < commit {
			t.Errorf("it votes with a log up to %d, %d is committed", last, commit)
		}
	})
}

// Issue 522: a snapshot of the leader that cannot be read is sent again and again, and the followers that need it never
// catch up.
func TestRaftIssue522AnUnreadableSnapshotOfTheLeaderIsReplaced(t *testing.T) {
	for _, c := range []struct {
		file string
		bad  int
	}{{"stream", 1}, {"layout", keptSnapshots}} {
		t.Run(c.file, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				nodes := startThree(t, small(configs))
				leader := leaderOf(t, nodes)
				behind := without(nodes, leader)[0]
				last, _ := behind.stores.log.LastIndex()
				behind.stop(t)
				eventually(t, "the leader's log to begin behind the other's", func() bool {
					proposeMany(t, leader, 0, 30)
					_ = leader.Snapshot()
					first, _ := leader.stores.log.FirstIndex()
					return first > last+1
				})
				damageSnapshots(t, leader, c.file, c.bad)
				back := start(t, behind.config)
				within, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				if err := back.Barrier(within); err != nil || !slices.Equal(back.fsm.all(), leader.fsm.all()) {
					t.Errorf("%v: applied %d of %d", err, len(back.fsm.all()), len(leader.fsm.all()))
				}
				aside, _ := filepath.Glob(filepath.Join(leader.config.DataDir, "snapshots", "*.damaged"))
				if len(aside) == 0 {
					t.Error("the leader has not set the damaged snapshot aside")
				}
			})
		})
	}
}

// Issue 524: a server that was removed and does not know it stands for election with ever higher terms.
func TestRaftIssue524ARemovedServerDoesNotUnsettleTheLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		removed := without(nodes, leader)[0]
		before := leader.Leadership()
		if err := leader.Remove(t.Context(), removed.fixed.NodeID); err != nil {
			t.Fatal(err)
		}
		election := leader.Node.config.Timing.Election
		for round := range 2 {
			for end := time.Now().Add(4 * election); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
				if now := leader.Leadership(); now.Term != before.Term || !now.Local {
					t.Fatalf("round %d: the leadership was %+v and is %+v", round, before, now)
				}
			}
			if err := leader.propose(t, "x"); err != nil {
				t.Fatal(err)
			}
			if round == 0 {
				removed.stop(t)
				removed = start(t, removed.config)
			}
		}
	})
}

// Issue 696: a leadership transfer that does not come to its end leaves a leader that takes no entries.
func TestRaftIssue696AFailedTransferLeavesALeaderThatWorks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes, faults := startFaulty(t, configs, time.Minute)
		leader := leaderOf(t, nodes)
		hung := without(nodes, leader)[0]
		answer := make(chan struct{})
		faults[hung].Add(vfs.Rule{Op: vfs.OpSync, Path: "seg-*", Count: -1, Hang: answer})
		defer close(answer)
		if err := leader.propose(t, "what the target cannot write"); err != nil {
			t.Fatal(err)
		}
		err := leader.wait(t.Context(), func() raft.Future {
			return leader.raft.LeadershipTransferToServer(raft.ServerID(hung.server), raft.ServerAddress(hung.server))
		})
		if err == nil {
			t.Fatal("leadership went to a node that cannot write")
		}
		eventually(t, "an entry to be taken", func() bool {
			n := leaderOf(t, without(nodes, hung))
			err := n.propose(t, "after")
			if err != nil && !errors.Is(err, ErrNotWritten) {
				t.Fatal(err)
			}
			return err == nil
		})
	})
}

// Issue 695: a heartbeat of a new term ends a leadership on raft's main goroutine only.
func TestRaftIssue695HeartbeatsThatChangeTheTerm(t *testing.T) {
	n := start(t, Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1,
		Timing: Timing{time.Minute, time.Minute, time.Minute}}) // it does not stand for election by itself meanwhile
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	send := func(term uint64) (aside bool) {
		answers := make(chan raft.RPCResponse, 1)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("other"), Addr: []byte("other")}
		n.transport.heartbeats(func(raft.RPC) { aside = true })(raft.RPC{RespChan: answers,
			Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: term}})
		if !aside {
			<-answers
		}
		return aside
	}
	next := n.raft.CurrentTerm() + 1
	if send(next) {
		t.Error("a new leader's first heartbeat is answered beside the main goroutine")
	}
	if n.raft.State() != raft.Follower || n.raft.CurrentTerm() != next {
		t.Errorf("after it the node is %v in term %d", n.raft.State(), n.raft.CurrentTerm())
	}
	if !send(next) {
		t.Error("the next one waits for the main goroutine")
	}
}

// A leader that did not hear the answer sends its snapshot to a follower that has more, a change of membership included. raft would go back to the
// state and the configuration of that moment.
func TestASnapshotThatIsSentAgainChangesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		proposeMany(t, leader, 0, 20)
		if err := leader.Snapshot(); err != nil {
			t.Fatal(err)
		}
		fourth := start(t, joining(t, "n4", configs[0]))
		eventually(t, "it to vote", func() bool { return slices.Contains(leader.Voters(), fourth.server) })
		proposeMany(t, leader, 20, 30)
		f := without(nodes, leader)[0]
		eventually(t, "the follower to have all", func() bool { return slices.Equal(f.fsm.all(), leader.fsm.all()) && len(f.Voters()) == 4 })

		list, err := leader.stores.snapshots.List()
		if err != nil {
			t.Fatal(err)
		}
		meta, r, err := leader.stores.snapshots.Open(list[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil {
			t.Fatal(err)
		}
		term, applied := leader.raft.CurrentTerm(), f.raft.AppliedIndex()
		again := func() {
			t.Helper()
			req := &raft.InstallSnapshotRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.server), Addr: []byte(leader.server)},
				SnapshotVersion: meta.Version, Term: term, Leader: []byte(leader.server), LastLogIndex: meta.Index, LastLogTerm: meta.Term,
				Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex}
			answer := make(chan raft.RPCResponse, 1)
			rpc := raft.RPC{Command: req, Reader: bytes.NewReader(state), RespChan: answer}
			if f.transport.examine(&rpc) {
				f.transport.rpcs <- rpc
			}
			if a := <-answer; a.Error != nil || !a.Response.(*raft.InstallSnapshotResponse).Success {
				t.Errorf("it answers %+v, %v", a.Response, a.Error)
			}
			if now := f.raft.AppliedIndex(); now < applied {
				t.Errorf("it had applied up to %d, now %d", applied, now)
			}
			if now := len(f.raft.GetConfiguration().Configuration().Servers); now != 4 {
				t.Errorf("it knows %d members of 4", now)
			}
		}
		again()
		for _, n := range append(without(nodes, f), fourth) {
			n.fail(errors.New("cut off"))
		}
		eventually(t, "it to stand for election", func() bool { return f.raft.State() == raft.Candidate })
		again()
	})
}
