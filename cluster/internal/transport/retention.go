package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// minRetention is the minimum time for which the log after a sent snapshot is retained.
const minRetention = time.Minute

// retentionLeases retains the log for followers that were sent a snapshot and have not caught up
// yet. Under load, compaction would otherwise remove the entries after that snapshot before the
// follower has read them, and the follower would need one snapshot after another. A lease on the
// snapshot prevents that compaction. The type is safe for concurrent use.
type retentionLeases struct {
	mu     sync.Mutex
	leases map[raft.ServerID]retentionLease
}

type retentionLease struct {
	term    uint64
	index   uint64 // of the snapshot
	last    uint64 // the last log index that the follower reported
	until   time.Time
	release func() // releases the lease on the snapshot
}

// add retains the log for a follower for twice the time that its snapshot transfer took, and at
// least minRetention. It replaces the follower's previous lease.
func (r *retentionLeases) add(id raft.ServerID, term, index uint64, took time.Duration, release func()) {
	r.mu.Lock()
	before, ok := r.leases[id]
	if r.leases == nil {
		r.leases = map[raft.ServerID]retentionLease{}
	}
	r.leases[id] = retentionLease{term: term, index: index, until: time.Now().Add(max(minRetention, 2*took)), release: release}
	r.mu.Unlock()
	if ok {
		before.release()
	}
}

// recordProgress records a follower's last log index.
func (r *retentionLeases) recordProgress(id raft.ServerID, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lease, ok := r.leases[id]; ok {
		lease.last = last
		r.leases[id] = lease
	}
}

// expire releases the leases that have timed out, that belong to another term, whose follower has
// reached the newest snapshot's index, or whose snapshot the log, from first, no longer continues.
func (r *retentionLeases) expire(term, newest, first uint64) {
	r.mu.Lock()
	var expired []func()
	for id, lease := range r.leases {
		if lease.last >= newest || lease.term != term || first > lease.index+1 || time.Now().After(lease.until) {
			expired = append(expired, lease.release)
			delete(r.leases, id)
		}
	}
	r.mu.Unlock()
	for _, release := range expired {
		release()
	}
}

// leaser is implemented by the snapshot readers that Raft passes to InstallSnapshot.
type leaser interface {
	// Lease keeps the snapshot until release is called, and the log after it while the disk has space.
	Lease() (release func())
}
