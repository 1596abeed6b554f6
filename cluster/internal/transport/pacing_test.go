package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pacedFollower has just been sent the log up to index 100.
type pacedFollower struct {
	*Transport
	pace      *followerPace
	committed atomic.Uint64
}

// commit adds and commits entries at a steady interval.
func (f *pacedFollower) commit(entries uint64, interval time.Duration) {
	for i := range entries {
		time.Sleep(interval)
		f.committed.Store(100 + i)
		f.Appending(101 + i)
	}
}

func TestPacing(t *testing.T) {
	const idleInterval, step = time.Second, 700 * time.Microsecond
	entry := func(bytes int) *raft.AppendEntriesRequest {
		return &raft.AppendEntriesRequest{PrevLogEntry: 99, LeaderCommitIndex: 99,
			Entries: []*raft.Log{{Index: 100, Data: make([]byte, bytes)}}}
	}
	empty := func(commit uint64) *raft.AppendEntriesRequest {
		return &raft.AppendEntriesRequest{PrevLogEntry: 100, LeaderCommitIndex: commit}
	}
	for _, c := range []struct {
		name string
		late bool
		sent *raft.AppendEntriesRequest
		then func(*pacedFollower)
		want time.Duration
	}{
		{name: "follower is needed", sent: entry(1)},
		{name: "large entry", late: true, sent: entry(maxBatchBytes)},
		{name: "commit index is still to be sent", late: true, sent: empty(99)},
		{"others commit quickly", true, entry(1), func(f *pacedFollower) { f.commit(30, step) }, maxBatchEntries * step},
		{"others commit slowly", true, entry(1), func(f *pacedFollower) { f.commit(30, 3*step) }, batchInterval},
		{"others stall", true, entry(1), func(f *pacedFollower) { f.commit(3, step) }, 2 * batchInterval},
		{"follower answers first", true, entry(1), func(f *pacedFollower) { f.pacing.answered(f.pace, entry(1)) }, 0},
		{"idle", false, empty(100), nil, idleInterval},
		{"idle until an entry", true, empty(100), func(f *pacedFollower) { f.commit(1, step) }, step},
		{"idle until resumed", false, empty(100), (*pacedFollower).ResumeAppends, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &pacedFollower{pace: newFollowerPace()}
				f.Transport = &Transport{pacing: pacing{idleInterval: idleInterval, committed: f.committed.Load,
					last: 100, waiting: map[*followerPace]uint64{}}}
				f.committed.Store(99)
				if c.late {
					f.pacing.answered(f.pace, &raft.AppendEntriesRequest{PrevLogEntry: 98, Entries: []*raft.Log{{Index: 99}}})
				}
				began, took := time.Now(), make(chan time.Duration)
				go func() {
					f.pacing.wait(f.pace, c.sent)
					took <- time.Since(began)
				}()
				synctest.Wait()
				if c.then != nil {
					c.then(f)
				}
				if got := <-took; got != c.want {
					t.Errorf("the next append was delayed by %v, want %v", got, c.want)
				}
			})
		})
	}
}
