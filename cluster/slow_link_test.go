package cluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Raft sends up to 64 entries in one RPC: here 48 MiB over a link that carries 7 MiB/s.
func TestFollowerCatchesUpOverSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 1<<30)
		defer s.close()
		leader := s.leader()
		behind := s.machines[slices.IndexFunc(s.machines, func(m *machine) bool { return m != leader })]
		s.net.Isolate(behind.name, s.names()...)
		for range 48 {
			if err := s.put(leader, string(make([]byte, 1<<20))); err != nil {
				t.Fatal(err)
			}
		}
		s.net.Delay(150 * time.Millisecond)
		s.net.Heal()
		for end := time.Now().Add(time.Minute); len(behind.fsm.all()) < 48; time.Sleep(100 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("after a minute: got %d entries, want 48", len(behind.fsm.all()))
			}
		}
		s.net.Delay(0)
	})
}
