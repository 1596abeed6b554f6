package fsm

import (
	"cmp"
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/store"
)

// A publisher can give a delayed message an ID, by which a later publish replaces or cancels it.

// cancels reports whether a publish with these properties is a cancellation.
func (s *state) cancels(properties []byte) bool {
	return s.featureLevel >= feature.WorkQueues && delayid.Cancels(properties)
}

func (e *exchange) delayScope() delayid.Scope {
	return delayid.Scope{Vhost: e.vhost.number, Exchange: e.name}
}

func (q *queue) delayScope() delayid.Scope {
	return delayid.Scope{Vhost: q.vhost.number, Exchange: q.delayingName("")}
}

// cancelDelayed applies a cancellation that was sent to e, and returns the number of copies removed.
func (s *state) cancelDelayed(e *exchange, p *Publish) uint32 {
	id, named := delayid.Of(delayid.CancelHeader, p.RoutingKey, p.Properties)
	copies, _ := s.delayIDs.Find(e.delayScope(), id)
	if !named || len(copies) == 0 {
		s.steps.outcome(MessageUnroutable, "no delayed message matches its x-delay-cancel", nil)
		return 0
	}
	for _, at := range copies {
		s.steps.outcome(MessageDeleted, "it cancels a delayed message", s.queues[at.Queue])
	}
	s.discardCopies(copies, removal.Cancelled)
	return uint32(len(copies))
}

// claimDelayID reports whether the message that was just routed gets its ID in a scope, and returns the
// copies that it then replaces.
func (s *state) claimDelayID(in delayid.Scope) (replaced []delayid.Place, identified bool) {
	if !s.router.identified {
		return nil, false
	}
	return s.delayIDs.Claim(in, s.router.id, s.router.origin)
}

// replaceWithDue removes the waiting copies that have the ID of p, which was due when it was published to e.
// An ID that was copied from a delivered message replaces nothing.
func (s *state) replaceWithDue(e *exchange, p *Publish) {
	if s.featureLevel < feature.DueTimes || !mentionsDelay(p.Properties) || delayid.OriginOf(p.Properties) != 0 {
		return
	}
	if id, named := delayid.Of(delayid.Header, p.RoutingKey, p.Properties); named {
		copies, _ := s.delayIDs.Find(e.delayScope(), id)
		s.discardCopies(copies, removal.Replaced)
	}
}

// identifyLast gives an ID to the last message of the delay queue q.
func (s *state) identifyLast(in delayid.Scope, q *queue, id delayid.ID, origin delayid.Origin) {
	s.watchDelayID(q, q.messages.Last())
	s.delayIDs.Put(in, delayid.Place{Queue: q.number, Sequence: q.messages.Last()}, id, origin)
}

// watchDelayID ends the ID of a message when it leaves q.
func (s *state) watchDelayID(q *queue, sequence uint64) {
	q.messages.Watch(sequence, func(removed uint64) { s.delayIDs.Remove(delayid.Place{Queue: q.number, Sequence: removed}) })
}

func (s *state) discardCopies(copies []delayid.Place, why removal.Reason) {
	reason := "a message with the same x-delay-id replaced it"
	if why == removal.Cancelled {
		reason = "a publish with x-delay-cancel cancelled it"
	}
	for _, at := range copies {
		q := s.queues[at.Queue]
		s.steps.one(MessageDeleted, reason, q, at.Sequence, false)
		s.removeDelayed(q, at.Sequence, why)
		s.counters.delayedDiscarded++
	}
}

// DelayIDLimit returns the command that gives IDs a quarter of a memory budget in bytes, and whether
// the state needs it. A budget of 0 sets no limit.
func (m *Machine) DelayIDLimit(budget uint64) (c LimitDelayIDs, needed bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	c.Max = uint32(min(budget/4/delayid.EntryBytes, delayid.Max))
	return c, s.featureLevel >= feature.ScheduledJobs && int(cmp.Or(c.Max, delayid.Max)) != s.delayIDs.Capacity()
}

func (i *workQueuesSection) loadDelayIDs(l *loader) error {
	l.delayIDs.Limit = l.image.v30.DelayIDLimit
	for n, ids := range i.DelayIDs {
		var of []byte
		if origins := l.image.v30.DelayOrigins; n < len(origins) {
			of = origins[n]
		}
		q := l.queues[ids.Queue]
		if q == nil || q.scheduleKey == nil && q.vhost.delayQueues[q.delayingExchange("")] != q ||
			!l.delayIDs.Load(q.delayScope(), &ids, of) {
			return fmt.Errorf("%w: queue %d has invalid IDs of delayed messages", store.ErrManifest, ids.Queue)
		}
		for sequence := range ids.All {
			l.watchDelayID(q, sequence)
		}
	}
	return nil
}

// checkMessages returns an error unless the messages with IDs in a verified image exist.
func (i *workQueuesSection) checkMessages(queues map[uint64]*msgstore.Queue) error {
	for _, ids := range i.DelayIDs {
		for sequence := range ids.All {
			if next, ok := queues[ids.Queue].Next(sequence); !ok || next != sequence {
				return imagecheck.Missing("queue", ids.Queue, "delayed message", sequence)
			}
		}
	}
	return nil
}
