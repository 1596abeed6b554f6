package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// An entry that starts a log segment waits for several fsyncs on every node. Each fsync here takes
// half of the disk timeout, which applies per operation.
func TestRule19SlowDiskDoesNotFailNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		for _, m := range s.machines {
			m.syncDelay.Store(int64(time.Second))
			defer m.syncDelay.Store(0)
		}
		for range 6 { // two entries fill a segment
			outcome := make(chan error, 1)
			leader.node.Propose(make([]byte, 30<<10), func(err error) { outcome <- err })
			select {
			case err := <-outcome:
				if err != nil {
					t.Error(err)
				}
			case <-leader.node.Failed():
			}
		}
		for _, m := range s.machines {
			if err := m.node.Err(); err != nil {
				t.Errorf("%s: %v", m.name, err)
			}
		}
	})
}
