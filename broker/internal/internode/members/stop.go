package members

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/native"
)

// stopLease is how long an announcement holds. A guard repeats it while it waits, so that a killed
// guard does not block the others.
const stopLease = 10 * time.Second

// Stop holds what this node's stop guard has announced. The zero value has no announcement.
type Stop struct {
	mu        sync.Mutex
	announced string
	at        time.Time
}

// Announce records native.StopWaiting, native.StopImminent or native.StopNone.
func (s *Stop) Announce(state string) error {
	if state != native.StopWaiting && state != native.StopImminent && state != native.StopNone {
		return fmt.Errorf("the state must be waiting, imminent or none, not %.40q", state)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announced, s.at = state, time.Now()
	return nil
}

// Withdraw forgets the announcement.
func (s *Stop) Withdraw() { _ = s.Announce(native.StopNone) }

// State returns the node's value of native.MemberStatus.Stop.
func (s *Stop) State(drained bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.announced != native.StopNone && time.Since(s.at) < stopLease:
		return s.announced
	case drained:
		return native.StopDrained
	case s.announced == native.StopImminent:
		return native.StopAllowed
	}
	return native.StopNone
}

// MarkDrained sets Stop for the drained members that run release 0.5.0, which says so only in its
// description.
func MarkDrained(ctx context.Context, node Node, list []cluster.MemberStatus) []cluster.MemberStatus {
	described, ok := node.(nodeinfo.Cluster)
	isOld := func(m cluster.MemberStatus) bool { return m.Reachable && m.Stop == "" }
	if !ok || !slices.ContainsFunc(list, isOld) {
		return list
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	reports := nodeinfo.Collect(ctx, described)
	for i, m := range list {
		if isOld(m) && reports[m.NodeID].Drained {
			list[i].Stop = native.StopDrained
		}
	}
	return list
}
