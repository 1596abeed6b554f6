package broker

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// maxDeathRecords bounds the message queues for which a submission queue tracks pending dead
// letters. Beyond it, a session waits only for dead letters from the most recent queues.
const maxDeathRecords = 64

// deathRecord records that a submission queue's command dead-lettered messages of a message queue.
type deathRecord struct {
	queue uint64 // the message queue's number
	last  uint64 // position of the last such command
}

// AwaitDeadLetters waits until the dead letters caused by a client's own commands have been routed,
// so that a client finds a dead letter right after rejecting the message. Other clients do not
// wait. It waits for one routing step only, which may not cover a large backlog or unroutable dead
// letters, and not at all while publishes are blocked (see throttle). It returns early when ended
// is closed.
func (s *Session) buried(ctx context.Context) {
	l := s.leadership
	reason, changed := l.broker.flow.State()
	if reason != "" || !s.submissions.mourns(l.broker.machine) {
		return
	}
	routed := make(chan struct{})
	select {
	case l.burials <- routed:
	case <-changed:
		return
	case <-l.context.Done():
	case <-ctx.Done():
	}
	select {
	case <-routed:
	case <-changed:
	case <-l.context.Done():
	case <-ctx.Done():
	}
}

// recordDeath notes that the command that just finished dead-lettered messages of a queue. The
// caller holds the proposer's mu.
func (l *lane) recordDeath(queue uint64) {
	if l.account == nil { // no client waits for the broker's own commands
		return
	}
	l.deaths = slices.DeleteFunc(l.deaths, func(d deathRecord) bool { return d.queue == queue })
	if len(l.deaths) == maxDeathRecords {
		l.deaths = slices.Delete(l.deaths, 0, 1)
	}
	l.deaths = append(l.deaths, deathRecord{queue: queue, last: l.finished})
}

// HasPendingDeadLetters reports whether any message queue in which this queue's commands
// dead-lettered messages still has dead letters to route.
func (l *lane) mourns(m *fsm.Machine) bool {
	l.proposer.mu.Lock()
	routed := slices.Clone(l.deaths)
	l.proposer.mu.Unlock()
	if len(routed) == 0 {
		return false
	}
	dying := m.DyingQueues() // called without mu, because it may wait for an entry being applied
	routed = slices.DeleteFunc(routed, func(d deathRecord) bool {
		_, found := slices.BinarySearch(dying, d.queue)
		return found
	})
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	l.deaths = slices.DeleteFunc(l.deaths, func(d deathRecord) bool { return slices.Contains(routed, d) })
	return len(l.deaths) > 0
}
