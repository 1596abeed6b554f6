package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// rollBackDisk restores one of five nodes from a disk copy taken while it was running, and crashes
// the leader at the same time. It reports whether an entry that three nodes had stored was lost. If
// restart is set, the node was restarted once after the copy was taken.
func rollBackDisk(t *testing.T, restart bool) (lost bool) {
	s := newSimulationOf(t, 5, 0)
	defer s.close()
	leader := s.leader()
	if err := s.put(leader, "a"); err != nil {
		t.Fatal(err)
	}
	<-time.After(5 * time.Second) // let all nodes complete their handshakes
	leader = s.leader()
	others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == leader })
	old, slow := others[0], others[1:3] // the remaining follower keeps running and has every entry
	disk, stable := old.disk.Clone(), old.stable.Clone()
	if restart {
		s.crash(old)
		s.net.Heal()
		s.start(old)
		<-time.After(10 * time.Second)
		if s.leader() != leader {
			t.Fatal("the leader changed unexpectedly")
		}
	}
	for i := range 10 { // keep writing for half a minute, so that the disk copy becomes outdated
		if err := s.put(leader, fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		<-time.After(3 * time.Second)
	}
	for _, m := range slow {
		s.net.Isolate(m.name, s.names()...)
	}
	<-time.After(50 * time.Millisecond)
	if err := s.put(leader, "confirmed"); err != nil {
		t.Fatal(err)
	}
	s.net.Heal() // reconnect all nodes before two of the five crash
	s.crash(leader)
	s.crash(old)
	old.disk, old.stable = disk, stable
	s.start(old)
	next := s.leader()
	ctx := t.Context()
	if err := next.node.Barrier(ctx); err != nil && !errors.Is(err, cluster.ErrClosed) {
		t.Fatal(err)
	}
	return !slices.Contains(next.fsm.all(), "confirmed")
}

// A node restored from a disk copy has lost entries that it acknowledged, and must not vote.
func TestRestoredDiskCopyLosesNoEntry(t *testing.T) {
	for _, restart := range []bool{true, false} {
		t.Run(fmt.Sprintf("restarted=%t", restart), func(t *testing.T) {
			lost, runs := 0, scaled(1, 5)
			for range runs {
				synctest.Test(t, func(t *testing.T) {
					if rollBackDisk(t, restart) {
						lost++
					}
				})
			}
			if lost > 0 {
				t.Errorf("a confirmed entry was lost in %d of %d runs", lost, runs)
			}
		})
	}
}

// All three nodes lose power. One restarts from an old disk copy, and the former leader starts
// last.
func TestRestoredDiskCopyAfterPowerFailure(t *testing.T) {
	lost, runs := 0, 5
	for range runs {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t)
			defer s.close()
			if err := s.put(s.leader(), "a"); err != nil {
				t.Fatal(err)
			}
			<-time.After(2 * time.Second)
			leader := s.leader()
			others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == leader })
			old, slow := others[0], others[1]
			disk, stable := old.disk.Clone(), old.stable.Clone()
			for i := range 10 {
				if err := s.put(leader, fmt.Sprint(i)); err != nil {
					t.Fatal(err)
				}
				<-time.After(3 * time.Second)
			}
			s.net.Isolate(slow.name, s.names()...)
			if err := s.put(leader, "confirmed"); err != nil {
				t.Fatal(err)
			}
			s.net.Heal()
			for _, m := range s.machines {
				s.crash(m)
			}
			old.disk, old.stable = disk, stable
			s.start(old)
			s.start(slow)
			<-time.After(3 * time.Second)
			s.start(leader)
			next := s.leader()
			if err := next.node.Barrier(t.Context()); err != nil {
				t.Fatal(err)
			}
			if !slices.Contains(next.fsm.all(), "confirmed") {
				lost++
			}
		})
	}
	if lost > 0 {
		t.Errorf("a confirmed entry was lost in %d of %d runs", lost, runs)
	}
}
