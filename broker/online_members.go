package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/traffic"
)

// memberWait is how long Inspection.Members waits for the members to answer. An unreachable member
// must not delay the queue listings by which autoscalers work.
const memberWait = 250 * time.Millisecond

// memberList remembers which members answered when they were last asked. The zero value knows none.
type memberList struct {
	mu       sync.Mutex
	asked    time.Time
	answered chan struct{} // closed when the last poll has finished
	offline  []string      // node IDs; never modified
}

// Members returns the node IDs of the cluster's members, and of those that were reachable a few
// seconds ago at most. If a member is slow to answer, the previous finding about it is returned.
func (i *Inspection) Members(ctx context.Context) (all, online []string) {
	l, list := i.leadership, &i.leadership.statistics.members
	asked, answered := l.pollMembers()
	select {
	case <-answered:
	case <-time.After(memberWait - time.Since(asked)):
	case <-ctx.Done():
	}
	list.mu.Lock()
	offline := list.offline
	list.mu.Unlock()
	for _, m := range l.broker.node.Members() {
		if all = append(all, m.NodeID); !slices.Contains(offline, m.NodeID) {
			online = append(online, m.NodeID)
		}
	}
	return all, online
}

// pollMembers asks the members for their status in the background, unless it has done so recently.
// It returns when the latest poll started, and a channel that is closed when it has finished.
func (l *leadership) pollMembers() (asked time.Time, answered <-chan struct{}) {
	list := &l.statistics.members
	list.mu.Lock()
	defer list.mu.Unlock()
	if time.Since(list.asked) < traffic.Interval {
		return list.asked, list.answered
	}
	done := make(chan struct{})
	list.asked, list.answered = time.Now(), done
	l.start(func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(l.context, statusTimeout)
		defer cancel()
		var offline []string
		for _, m := range l.broker.node.Status(ctx) {
			if !m.Reachable {
				offline = append(offline, m.NodeID)
			}
		}
		list.mu.Lock()
		defer list.mu.Unlock()
		list.offline = offline
	})
	return list.asked, done
}
