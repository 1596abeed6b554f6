package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/store"
)

// expiry returns the Message.Expires value of a message enqueued now with a per-message TTL of ttl
// ms, which is negative if there is none. The queue's TTL is applied separately.
func (s *state) expiry(ttl int64) int64 {
	switch now := max(s.clock, 1); {
	case ttl < 0:
		return 0
	case ttl == 0:
		return -now
	default:
		return now + ttl
	}
}

func (s *state) applyExpire(c *Expire) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return Result{}
	}
	s.touch(q)
	if q.stream != nil {
		n := s.removeExpired(q, c.Runs, removal.Retention)
		s.trimmed += n
		return Result{Messages: n}
	}
	n := s.removeExpired(q, c.Runs, removal.Expired)
	if !q.deadLetters(Expired) {
		s.countDeaths(q, Expired, n)
		s.steps.removed(MessageExpired, s.steps.deathReason(q, Expired), q, c.Runs, n)
	}
	s.counters.expired += n
	return Result{Messages: n}
}

// Due returns, in ascending order, the numbers of up to limit queues that may have expired messages
// at time now, in Unix ms. Its cost is proportional to the number of queues with expiring messages.
func (m *Machine) Due(now int64, limit int) (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for number, q := range stateOf(m).timed {
		if q.messages.NextExpiry() <= now {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers[:min(len(numbers), limit)]
}

// LifetimesVersion returns a counter that changes whenever a queue's message TTL changes. Expiry
// times read before a change may be stale. It does not lock.
func (m *Machine) LifetimesVersion() uint64 { return m.ttlVersion.Load() }

// ExpiryOf returns the Message.Expires value of a live message, or 0 if the message is not live.
func (m *Machine) ExpiryOf(queue, sequence uint64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		at, _ := q.messages.ExpiryOf(sequence)
		return at
	}
	return 0
}

// LastSequence returns the last sequence that a queue assigned, or 0 if the queue does not exist.
func (m *Machine) LastSequence(queue uint64) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := cmp.Or(stateOf(m).anyQueue(queue), stateOf(m).trashHolders[queue]); q != nil {
		return q.messages.Last()
	}
	if _, p := stateOf(m).trashPart(queue); p != nil {
		return p.Last
	}
	return 0
}

// ExpiredIn returns the sequences of up to limit messages of a queue that have expired at time now,
// in Unix ms. Messages that await dead-lettering are excluded.
func (m *Machine) ExpiredIn(queue uint64, now int64, limit int) []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return q.messages.ListExpired(now, limit)
	}
	return nil
}

// earlierTTLsSection holds the TTLs that queued messages keep after a policy has shortened theirs.
type earlierTTLsSection []msgstore.EarlierTTLImage

func (i *earlierTTLsSection) capture(v *saver) {
	for _, q := range v.queues {
		if q.earlierTTLs != nil {
			*i = append(*i, msgstore.EarlierTTLImage{Queue: q.fixed.number, TTLs: q.earlierTTLs})
		}
	}
}

func (i *earlierTTLsSection) renumber(by offsets) {
	for n := range *i {
		(*i)[n].Queue += by.object
	}
}

func (i *earlierTTLsSection) load(l *loader) error {
	for _, e := range *i {
		if m := l.messages[e.Queue]; m == nil || !m.RestoreEarlierTTLs(e.TTLs) {
			return fmt.Errorf("%w: queue %d has invalid earlier TTLs", store.ErrManifest, e.Queue)
		}
	}
	return nil
}
