package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/stablestore"
)

// slowTerms delays each write of the current term.
type slowTerms struct {
	raft.StableStore
	delay *atomic.Int64 // nanoseconds
}

func (s slowTerms) SetUint64(key []byte, value uint64) error {
	if string(key) == "CurrentTerm" {
		<-time.After(time.Duration(s.delay.Load()))
	}
	return s.StableStore.SetUint64(key, value)
}

// After the leader crashes, the follower with the larger server ID must not become a candidate
// while the other follower is still writing its new term.
func TestSlowFsyncDoesNotSplitVoteAfterCrash(t *testing.T) {
	for _, fsync := range []time.Duration{candidateStagger, 3 * candidateStagger, 3 * time.Second} {
		t.Run(fmt.Sprint(fsync), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, configs []Config) {
				var delay atomic.Int64
				for i := range configs {
					configs[i].Timing.Heartbeat = 20 * time.Second
					configs[i].Stable = slowTerms{stablestore.NewMem(), &delay}
				}
				nodes := startThree(t, configs)
				leader := leaderOf(t, nodes)
				proposeMany(t, leader, 0, 1)
				<-time.After(time.Second) // the followers apply the entry
				term, began := leader.Leadership().Term, time.Now()
				delay.Store(int64(fsync))
				leader.fail(errors.New("killed"))
				next := leaderOf(t, without(nodes, leader)).Leadership().Term
				if took := time.Since(began); next != term+1 || took > 2*fsync+candidateStagger {
					t.Errorf("a new leader took %d elections and %v, want one prompt election", next-term, took)
				}
			})
		})
	}
}

func TestFollowersThatAskEachOtherDoNotBothRun(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		l, rest := leader.Leadership(), without(nodes, leader)
		a, b := rest[0], rest[1]
		aAsked := a.crashes.candidaciesGranted()
		b.crashes.grantCandidacy(a.server, l.Server) // follower a gets permission to run, but stalls before reading it
		bAsked := b.crashes.candidaciesGranted()
		if !a.crashes.grantCandidacy(b.server, l.Server) || !b.crashes.claimCandidacy(l, bAsked) {
			t.Error("the second follower cannot take over from the stalled one")
		}
		if a.crashes.claimCandidacy(l, aAsked) || b.crashes.grantCandidacy(a.server, l.Server) {
			t.Error("the stalled follower may run for election as well")
		}
	})
}
