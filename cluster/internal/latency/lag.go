package latency

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/space"
)

// lagComparisons is the number of consecutive comparisons that change whether a follower is spare.
const lagComparisons = 2

// Lag lets a follower with a slow disk fall behind. Its memory would otherwise fill with messages that
// its snapshots have not written yet, and its alarm would block all publishers. The zero value is
// ready, and it is safe for concurrent use.
type Lag struct {
	mu       sync.Mutex
	spare    bool
	contrary int  // consecutive comparisons that disagree with spare
	behind   bool // it was spare, and has not caught up since
}

// Compare records the time of an fsync on this follower, and on the other voters that are following
// the log.
func (l *Lag) Compare(own time.Duration, others []time.Duration, voters int) {
	faster := 0
	for _, d := range others {
		if muchSlower(own, d) {
			faster++
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.contrary++
	if spare := faster > voters/2; spare == l.spare || l.contrary == lagComparisons {
		l.spare, l.contrary = spare, 0
	}
}

// Spare reports whether a majority has much faster disks than this follower.
func (l *Lag) Spare() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.spare
}

// Admit reports whether to take an append. A follower that is spare, or still catching up, takes small
// ones, and none while it waits for a snapshot to free memory.
func (l *Lag) Admit(a space.Append, awaitsSnapshot func() bool) bool {
	l.mu.Lock()
	l.behind = l.spare || l.behind && (a.Missed > 0 || a.Total == 0)
	behind := l.behind
	l.mu.Unlock()
	return !behind || a.Total <= max(a.First, space.SmallAppend) && !awaitsSnapshot()
}
