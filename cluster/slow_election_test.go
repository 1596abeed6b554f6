package cluster_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowStable delays each write of the term or vote. LastVoteTerm is not delayed, because the store
// buffers it until the vote itself is written.
type slowStable struct {
	raft.StableStore
	delay *atomic.Int64 // nanoseconds
}

func (s slowStable) Set(key, value []byte) error {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.StableStore.Set(key, value)
}

func (s slowStable) SetUint64(key []byte, value uint64) error {
	if string(key) != "LastVoteTerm" {
		time.Sleep(time.Duration(s.delay.Load()))
	}
	return s.StableStore.SetUint64(key, value)
}

// An election must succeed when each write of the term or vote takes two fsyncs of 180 ms. A
// candidate waits for four such writes, three of them while Raft's election timer is running.
func TestSlowDisksElectALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		if err := s.put(leader, "first"); err != nil {
			t.Fatal(err)
		}
		for _, m := range s.machines {
			m.voteDelay.Store(int64(360 * time.Millisecond))
			defer m.voteDelay.Store(0)
		}
		s.crash(leader)
		s.leader()
	})
}
