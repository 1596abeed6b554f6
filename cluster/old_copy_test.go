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

// oldCopyOfTheSameStart rolls the disk of one of five nodes back to a copy that was taken while its process ran, when another one dies. What
// three had stored must still be there. With again, the node was started once more since it was copied.
func oldCopyOfTheSameStart(t *testing.T, again bool) (lost bool) {
	s := newSimulationOf(t, 5, 0)
	defer s.close()
	leader := s.leader()
	if err := s.put(leader, "a"); err != nil {
		t.Fatal(err)
	}
	<-time.After(5 * time.Second) // everybody has met everybody
	leader = s.leader()
	others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == leader })
	old, slow := others[0], others[1:3] // the last one goes on and has everything
	disk, stable := old.disk.Clone(), old.stable.Clone()
	if again {
		s.crash(old)
		s.net.Heal()
		s.start(old)
		<-time.After(10 * time.Second)
		if s.leader() != leader {
			t.Fatal("another leader")
		}
	}
	for i := range 10 { // the copy is half a minute old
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
	s.net.Heal() // from here on two nodes of five are harmed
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

// TestAnOldCopyOfTheSameStart: a node that comes back with a copy of its disk has forgotten what it acknowledged, and must not vote.
func TestAnOldCopyOfTheSameStart(t *testing.T) {
	for _, again := range []bool{true, false} {
		t.Run(fmt.Sprintf("started again=%t", again), func(t *testing.T) {
			lost, runs := 0, scaled(1, 5)
			for range runs {
				synctest.Test(t, func(t *testing.T) {
					if oldCopyOfTheSameStart(t, again) {
						lost++
					}
				})
			}
			if lost > 0 {
				t.Errorf("a confirmed entry was lost in %d runs of %d", lost, runs)
			}
		})
	}
}

// TestAnOldCopyAfterAPowerCut: all three lose power, one comes back with a copy of its disk, and the one that led is the last to start.
func TestAnOldCopyAfterAPowerCut(t *testing.T) {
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
		t.Errorf("a confirmed entry was lost in %d runs of %d", lost, runs)
	}
}
