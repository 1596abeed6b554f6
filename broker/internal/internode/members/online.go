package members

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// memberWait is how long List waits for the members to answer. An unreachable member
// must not delay the queue listings by which autoscalers work.
const memberWait = 250 * time.Millisecond

// Online remembers which members answered when they were last asked. Safe for concurrent use.
type Online struct {
	Node       Node
	Leadership context.Context // ends with the leadership
	Go         func(func())    // starts a goroutine that the leadership waits for

	mu       sync.Mutex
	asked    time.Time
	answered chan struct{} // closed when the last poll has finished
	offline  []string      // node IDs; never modified
}

// List returns the node IDs of the cluster's members, and of those that were reachable a few
// seconds ago at most. If a member is slow to answer, the previous finding about it is returned.
func (o *Online) List(ctx context.Context) (all, online []string) {
	asked, answered := o.poll()
	select {
	case <-answered:
	case <-time.After(memberWait - time.Since(asked)):
	case <-ctx.Done():
	}
	o.mu.Lock()
	offline := o.offline
	o.mu.Unlock()
	for _, m := range o.Node.Members() {
		if all = append(all, m.NodeID); !slices.Contains(offline, m.NodeID) {
			online = append(online, m.NodeID)
		}
	}
	return all, online
}

// poll asks the members for their status in the background, unless it has done so recently.
// It returns when the latest poll started, and a channel that is closed when it has finished.
func (o *Online) poll() (asked time.Time, answered <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.asked) < traffic.Interval {
		return o.asked, o.answered
	}
	done := make(chan struct{})
	o.asked, o.answered = time.Now(), done
	o.Go(func() {
		defer close(done)
		var offline []string
		for _, m := range Poll(o.Leadership, o.Node) {
			if !m.Reachable {
				offline = append(offline, m.NodeID)
			}
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.offline = offline
	})
	return o.asked, done
}
