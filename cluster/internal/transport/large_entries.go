package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The Go runtime cannot interrupt a copy of a large entry, and a garbage collection that waits for
// the copy stops every goroutine, including those for heartbeats. On a busy host that can take
// seconds, so peers may be silent for longer while large entries are in use.
const (
	largeEntry       = 4 << 20          // bytes; smaller entries change nothing
	bytesPerTimeout  = 16 << 20         // entry size that adds one heartbeat timeout
	maxExtraTimeouts = 8                // reached at the largest message size
	largeEntryMemory = 30 * time.Second // how long an entry counts
)

// largeEntries remembers the largest recent entry. The zero value is ready, and it is safe for
// concurrent use.
type largeEntries struct {
	mu    sync.Mutex
	size  int
	until time.Time
}

func (l *largeEntries) observe(entries []*raft.Log) {
	for _, e := range entries {
		if e == nil || len(e.Data) < largeEntry {
			continue
		}
		l.mu.Lock()
		if now := time.Now(); len(e.Data) >= l.size || now.After(l.until) {
			l.size, l.until = len(e.Data), now.Add(largeEntryMemory)
		}
		l.mu.Unlock()
	}
}

// LargeEntryAllowance returns how much longer than usual a peer may be silent, because this node
// has recently sent or received a large entry.
func (t *Transport) LargeEntryAllowance() time.Duration {
	t.large.mu.Lock()
	defer t.large.mu.Unlock()
	if time.Now().After(t.large.until) {
		return 0
	}
	return time.Duration(min(float64(t.large.size)/bytesPerTimeout, maxExtraTimeouts) * float64(t.opt.HeartbeatTimeout))
}
