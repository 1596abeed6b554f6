package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Raft goes by the snapshot that was finished last. With one that had begun before an install, a leader did not know the term of the entry that its log
// begins behind, and sent the same snapshot again and again.
func TestASnapshotThatAnInstallHasOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 256<<10)
		defer s.close()
		leader := s.leader()
		others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == leader })
		behind, third := others[0], others[1]
		if err := s.put(leader, "first"); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		s.net.Isolate(behind.name, s.names()...)
		for range 24 {
			if err := s.put(leader, strings.Repeat("x", 128<<10)); err != nil {
				t.Fatal(err)
			}
			if err := leader.node.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(time.Minute) // until the leader has given up on an older snapshot that it was sending when the last one was taken
		s.net.Heal()
		for end := time.Now().Add(time.Minute); !installing(behind); <-time.After(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("no install within a virtual minute")
			}
		}
		taken := make(chan error, 1)
		go func() { taken <- behind.node.Snapshot() }()
		s.crash(third)
		<-taken                       // it may be refused
		<-time.After(5 * time.Second) // until the install is done; the leader may have lost its lease by then
		if err := s.put(s.leader(), "last"); err != nil {
			t.Fatal(err)
		}
		s.crash(leader)
		s.start(third)
		<-time.After(5 * time.Second)
		if err := s.put(s.leader(), "again"); err != nil {
			t.Errorf("two of three nodes are there, and nothing is committed: %v", err)
		}
	})
}
