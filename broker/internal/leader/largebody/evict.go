package largebody

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

const (
	// incompleteDivisor limits the incomplete messages of all connections to 1/incompleteDivisor of
	// the memory watermark or of fsm.MaxUploadBytes, whichever is smaller.
	incompleteDivisor = 4
	// stallTimeout is how long a connection's incomplete messages may make no progress before it is
	// closed. It applies only while other clients need their memory.
	stallTimeout = 10 * time.Second
)

// EvictStalled ends the sessions that keep other clients from publishing or from receiving large
// messages. One goroutine calls it periodically, with all accounts and the age of the leadership.
func (g *Gate) EvictStalled(accounts iter.Seq[*Account], now time.Duration) {
	g.evictIncomplete(accounts, now)
	const seconds = int(stallTimeout / time.Second)
	blocked := g.env.Flow.Blocked()
	for _, a := range g.stalled(blocked) {
		a.owner.Evict(fmt.Sprintf("incomplete messages on this connection made no progress for %d s, and other clients "+
			"need the memory that is reserved for them", seconds))
	}
	if blocked {
		g.pool.RestartTurns()
	}
	const cause = "large messages on this connection took too long, and another virtual host needs their memory; "
	g.pool.EvictSlow(cause + "send them faster or raise --memory")
	g.env.Outgoing.Large.EvictSlow(cause + "read them faster or raise --memory")
}

// evictIncomplete ends sessions whose incomplete messages make no progress while other clients wait
// for their memory. Even well-behaved clients can deadlock this way. It closes the longest-stalled
// connections first, and no more than necessary.
func (g *Gate) evictIncomplete(accounts iter.Seq[*Account], now time.Duration) {
	limit := uint64(fsm.MaxUploadBytes)
	if bound := g.env.MaxMemory; bound > 0 {
		limit = min(limit, bound)
	}
	limit /= incompleteDivisor
	alarm := g.env.Flow.Low()&flow.Memory != 0
	var total uint64
	var stalled []*Account
	for a := range accounts {
		select {
		case <-a.owner.Ended:
			continue
		default:
		}
		// The alarm keeps a message from being published, so only freeing memory is progress then.
		bytes := uint64(a.Buffered.Load()) + g.env.Machine.UploadBytes(a.owner.ID)
		if bytes != a.used && (!alarm || a.used == 0 || bytes <= a.used/2) {
			a.changed = now
		}
		a.used = bytes
		total += a.used
		if a.used > 0 && !a.owner.Operator && now-a.changed >= stallTimeout {
			stalled = append(stalled, a)
		}
	}
	if total <= limit || !alarm && g.env.Machine.Totals().UploadBytes <= fsm.MaxUploadBytes/2 {
		return
	}
	slices.SortStableFunc(stalled, func(x, y *Account) int {
		return cmp.Compare(x.changed, y.changed)
	})
	for _, a := range stalled {
		if total <= limit {
			return
		}
		total -= a.used
		reason := fmt.Sprintf("incomplete messages on this connection made no progress for %d s, and other clients "+
			"need the %d KiB that they use",
			(now-a.changed)/time.Second, a.used>>10)
		a.owner.Evict(reason)
	}
}

// stalled returns the sessions whose uploads have made no progress for stallTimeout and use memory
// that others are waiting for. No upload can progress while blocked is true. If the oldest session
// has stalled, it becomes the newest.
func (g *Gate) stalled(blocked bool) (list []*Account) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.releaseEnded()
	for _, a := range g.sessions {
		if blocked {
			a.progress = time.Now()
		}
		if a.owner.Operator || time.Since(a.progress) < stallTimeout {
			continue
		}
		for _, r := range a.open {
			if r.size > 0 && g.pool.Contended(r.size) {
				list = append(list, a)
				break
			}
		}
	}
	// The others may be waiting for each other, in a size class that the oldest session does not use.
	if a := g.oldest(); a != nil && time.Since(a.progress) >= stallTimeout {
		g.sessions = append(slices.DeleteFunc(g.sessions, func(other *Account) bool { return other == a }), a)
	}
	return list
}
