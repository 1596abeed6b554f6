package cluster_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastContactGrowsWithoutAnyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		s.leader()
		for _, m := range s.machines {
			s.crash(m)
		}
		alone := s.machines[0]
		s.start(alone)
		<-time.After(time.Minute)
		if got := alone.node.Stats().LastContact; got != time.Minute {
			t.Errorf("got a last contact of %v, want the minute since the start", got)
		}
	})
}

func TestFailedSnapshotIsReportedUntilOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 1, 0)
		defer s.close()
		m := s.leader()
		if err := s.put(m, "entry"); err != nil {
			t.Fatal(err)
		}
		m.fsm.failSnapshots(syscall.EMLINK)
		if err := m.node.Snapshot(); err == nil {
			t.Fatal("the snapshot succeeded")
		}
		if got := m.node.Status(t.Context())[0].StorageProblem; !strings.Contains(got, syscall.EMLINK.Error()) {
			t.Errorf("got the problem %q, want the cause", got)
		}
		m.fsm.failSnapshots(nil)
		if err := m.node.Snapshot(); err != nil {
			t.Fatal(err)
		}
		problem, failures := m.node.Status(t.Context())[0].StorageProblem, m.node.Stats().SnapshotFailures
		if problem != "" || failures != 1 {
			t.Errorf("got the problem %q and %d failures, want none and 1", problem, failures)
		}
	})
}

func (t *recordingFSM) failSnapshots(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.snapshotErr = err
}
