package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An append costs a follower a wake-up and an fsync, however small it is. A follower whose last answer
// arrived after the commit therefore gets small entries in batches, for as long as the other nodes
// commit at least two per batchInterval. If one of those stalls, a commit takes up to two intervals
// longer. If commits are slower than the interval anyway, nothing is delayed.
const (
	batchInterval   = 4 * time.Millisecond
	maxBatchEntries = 16
	maxBatchBytes   = 32 << 10 // a larger append is worth its fixed cost
)

// pacing delays the appends that no commit waits for. It blocks Raft's replication goroutine after an
// append, so that the next append has all entries that were added meanwhile. Heartbeats have their own
// goroutine. Safe for concurrent use.
type pacing struct {
	idleInterval time.Duration // between the empty appends to a follower that is up to date
	committed    func() uint64 // returns the commit index
	done         <-chan struct{}

	mu        sync.Mutex
	last      uint64                   // index of the newest entry
	suspended int                      // unfinished calls of SuspendPacing
	waiting   map[*followerPace]uint64 // the index at which each continues
}

// followerPace is the state of one pipeline. Guarded by the mu of pacing.
type followerPace struct {
	late   bool          // the last entries that the follower stored were already committed
	resume chan struct{} // capacity 1
}

func newFollowerPace() *followerPace { return &followerPace{resume: make(chan struct{}, 1)} }

func (f *followerPace) wake() {
	select {
	case f.resume <- struct{}{}:
	default:
	}
}

// wait returns when the append that follows sent is due.
func (p *pacing) wait(f *followerPace, sent *raft.AppendEntriesRequest) {
	end, bytes := sent.PrevLogEntry+uint64(len(sent.Entries)), 0
	for _, e := range sent.Entries {
		bytes += len(e.Data)
	}
	var until uint64
	var limit time.Duration
	p.mu.Lock()
	switch {
	case len(sent.Entries) == 0 && sent.LeaderCommitIndex >= end:
		until, limit = end+1, p.idleInterval
	case len(sent.Entries) > 0 && f.late && bytes < maxBatchBytes:
		until, limit = end+maxBatchEntries, batchInterval
	}
	if until <= p.last || p.suspended > 0 {
		p.mu.Unlock()
		return
	}
	p.waiting[f] = until
	p.mu.Unlock()
	for committed := sent.LeaderCommitIndex; p.sleep(f, limit) && p.committed() >= committed+2; {
		committed = p.committed()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, f)
}

// sleep reports whether d has passed without an interruption.
func (p *pacing) sleep(f *followerPace, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-f.resume:
	case <-p.done:
	}
	return false
}

// answered records that a follower has accepted an append, before Raft learns of it.
func (p *pacing) answered(f *followerPace, sent *raft.AppendEntriesRequest) {
	if len(sent.Entries) == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	f.late = p.committed() >= sent.PrevLogEntry+uint64(len(sent.Entries))
	if _, waits := p.waiting[f]; waits && !f.late {
		f.wake()
	}
}

// Appending must be called with the last index of the entries that are about to be added to the log.
func (t *Transport) Appending(index uint64) {
	p := &t.pacing
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = index
	for f, until := range p.waiting {
		if index >= until {
			f.wake()
		}
	}
}

// ResumeAppends ends the current delays of appends, because Raft's state or a follower's has changed.
func (t *Transport) ResumeAppends() {
	t.pacing.mu.Lock()
	defer t.pacing.mu.Unlock()
	for f := range t.pacing.waiting {
		f.wake()
	}
}

// SuspendPacing delays no append until end is called. A leadership transfer needs that, because it
// waits for the replication goroutine.
func (t *Transport) SuspendPacing() (end func()) {
	add := func(n int) {
		t.pacing.mu.Lock()
		defer t.pacing.mu.Unlock()
		t.pacing.suspended += n
	}
	add(1)
	t.ResumeAppends()
	return func() { add(-1) }
}
