package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// runAhead makes the leader compact its log several times, so that an absent follower needs a
// snapshot.
func (s *simulation) runAhead(leader *machine) {
	for i := range 10 {
		if err := s.put(leader, fmt.Sprint(i, strings.Repeat("x", 5000))); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(600 * time.Millisecond)
	}
}

// loseResponse makes a follower store a committed entry while its response to the leader is lost.
func (s *simulation) loseResponse(leader, follower *machine, entry string) {
	held := make(chan struct{})
	follower.syncGate.Store(&held)
	if err := s.put(leader, entry); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond)
	s.net.Break(leader.name, follower.name)
	follower.syncGate.Store(nil)
	close(held)
}

func (s *simulation) others(except ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return slices.Contains(except, m) })
}

// After an install, the follower's log starts after the snapshot, so it cannot match the previous
// entry of a resent append.
func TestLostResponseAfterInstall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 4096)
		defer s.close()
		leader := s.leader()
		late := s.others(leader)[0]
		s.crash(late)
		s.runAhead(leader)
		s.start(late)
		time.Sleep(5 * time.Second)
		s.loseResponse(leader, late, "first")
		time.Sleep(10 * time.Second)
		if !slices.Equal(late.fsm.all(), leader.fsm.all()) {
			t.Fatalf("after 10s: got %d entries, want %d", len(late.fsm.all()), len(leader.fsm.all()))
		}
		s.crash(leader)
		next := s.leader()
		if err := s.put(next, "second"); err != nil {
			t.Fatal("with one of three nodes down:", err)
		}
		if all := next.fsm.all(); !slices.Equal(all[len(all)-2:], []string{"first", "second"}) {
			t.Errorf("the new leader's last entries are %q, want first and second", all[len(all)-2:])
		}
	})
}

// Of five nodes, the only survivors with a confirmed entry are two that recently installed a
// snapshot.
func TestConfirmedEntrySurvivesMinorityFailureAfterInstalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 5, 4096)
		defer s.close()
		leader := s.leader()
		rest := s.others(leader)
		late, alsoLate, gone, cutOff := rest[0], rest[1], rest[2], rest[3]
		s.crash(late)
		s.crash(alsoLate)
		s.runAhead(leader)
		s.start(late)
		s.start(alsoLate)
		time.Sleep(5 * time.Second)
		s.net.Isolate(cutOff.name, s.names()...)
		s.loseResponse(leader, late, "confirmed")
		time.Sleep(2 * time.Second)
		s.crash(leader)
		s.crash(gone)
		s.net.Heal()
		if err := s.put(s.leader(), "more"); err != nil {
			t.Fatal("with two of five nodes down:", err)
		}
		time.Sleep(5 * time.Second)
		for _, m := range []*machine{late, alsoLate, cutOff} {
			if !slices.Contains(m.fsm.all(), "confirmed") {
				t.Errorf("%s lost the confirmed entry", m.name)
			}
		}
	})
}

// The former leader's uncommitted entries extend beyond the snapshot that it is sent.
func TestFormerLeaderWithUncommittedEntriesInstallsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 4096)
		defer s.close()
		old := s.leader()
		if err := s.put(old, "first"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.net.Isolate(old.name, s.names()...)
		for i := range 40 {
			old.node.Propose([]byte(fmt.Sprint("lost ", i)), func(error) {})
		}
		time.Sleep(3 * time.Second)
		next := s.leader()
		s.runAhead(next)
		s.crash(next) // a restart drops the log retained for the absent follower
		s.start(next)
		next = s.leader()
		if had, sent := old.node.Stats().LastIndex, next.node.Stats().SnapshotIndex; had <= sent {
			t.Fatalf("bad setup: the old leader's log ends at %d, not beyond the snapshot at %d", had, sent)
		}
		s.net.Heal()
		time.Sleep(10 * time.Second)
		if got, want := old.fsm.all(), next.fsm.all(); !slices.Equal(got, want) {
			t.Fatalf("after 10s: got %d entries, want %d", len(got), len(want))
		}
		s.crash(s.others(old, next)[0])
		if err := s.put(next, "last"); err != nil {
			t.Error("with the third node down:", err)
		}
	})
}

// A data directory copied from a partitioned leader is restored later, and its node is sent a
// snapshot that ends before its uncommitted entries. That node is the only survivor of the two that
// stored the last confirmed entry, so it must not compare candidates' logs against those stale
// entries when it votes.
func TestRestoredCopyDoesNotVoteByStaleEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 4096)
		defer s.close()
		copied := s.leader()
		if err := s.put(copied, "first"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.net.Isolate(copied.name, s.names()...)
		for i := range 60 {
			copied.node.Propose([]byte(fmt.Sprint("lost ", i)), func(error) {})
		}
		time.Sleep(3 * time.Second)
		s.crash(copied)
		old := copied.disk.Clone()
		s.net.Heal()
		s.start(copied)
		time.Sleep(3 * time.Second)
		leader := s.leader()
		if leader == copied {
			t.Fatal("bad setup: the lagging node became leader")
		}
		behind := s.others(leader, copied)[0]
		if err := s.put(leader, "second"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.net.Isolate(behind.name, s.names()...)
		s.runAhead(leader)
		if err := s.put(leader, "confirmed"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := leader.node.Snapshot(); err != nil {
			t.Fatal(err)
		}
		s.crash(copied)
		copied.disk = old
		s.start(copied)
		// The node may catch up before it learns that it is an old copy, and then needs the leader
		// to end its quarantine.
		time.Sleep(5 * time.Second)
		for end := time.Now().Add(time.Minute); copied.node.Quarantined() || !slices.Contains(copied.fsm.all(), "confirmed"); time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Fatal("the old copy did not catch up within a minute")
			}
		}
		s.crash(leader)
		s.net.Heal()
		if err := s.put(s.leader(), "more"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, m := range []*machine{copied, behind} {
			if !slices.Contains(m.fsm.all(), "confirmed") {
				t.Errorf("%s lost the confirmed entry", m.name)
			}
		}
	})
}
