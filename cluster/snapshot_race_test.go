package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Raft uses whichever snapshot finished last. If that is a local snapshot begun before an install,
// the node would not know the term of the entry before its log. As leader it would then resend the
// same snapshot forever.
func TestLocalSnapshotOvertakenByInstall(t *testing.T) {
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
		<-time.After(time.Minute) // let the leader give up on the older snapshot it was sending
		s.net.Heal()
		for end := time.Now().Add(time.Minute); !installing(behind); <-time.After(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("no snapshot install within a virtual minute")
			}
		}
		taken := make(chan error, 1)
		go func() { taken <- behind.node.Snapshot() }()
		s.crash(third)
		<-taken                       // ignore the result: the local snapshot may be rejected as outdated
		<-time.After(5 * time.Second) // let the install finish; the leader may lose its lease meanwhile
		if err := s.put(s.leader(), "last"); err != nil {
			t.Fatal(err)
		}
		s.crash(leader)
		s.start(third)
		<-time.After(5 * time.Second)
		if err := s.put(s.leader(), "again"); err != nil {
			t.Errorf("cannot commit with two of three nodes running: %v", err)
		}
	})
}
