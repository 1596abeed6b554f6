package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/store"
)

// A publisher can give a delayed message an ID, by which a later publish replaces or cancels it.

// cancels reports whether a publish with these properties is a cancellation.
func (s *state) cancels(properties []byte) bool {
	return s.featureLevel >= feature.WorkQueues && delayid.Cancels(properties)
}

// findDelayed returns the delay queue of e, and the sequence of its message with the ID or 0.
func (s *state) findDelayed(e *exchange, id delayid.ID) (q *queue, sequence uint64) {
	if q = e.vhost.delayQueues[e]; q != nil {
		sequence = s.delayIDs.Find(q.number, id)
	}
	return q, sequence
}

// cancelDelayed applies a cancellation that was sent to e, and returns the number of messages removed.
func (s *state) cancelDelayed(e *exchange, p *Publish) uint32 {
	id, named := delayid.Of(delayid.CancelHeader, p.RoutingKey, p.Properties)
	q, sequence := s.findDelayed(e, id)
	if !named || sequence == 0 {
		s.steps.outcome(MessageUnroutable, "no delayed message matches its x-delay-cancel", nil)
		return 0
	}
	s.steps.outcome(MessageDeleted, "it cancels a delayed message", q)
	s.discardOneDelayed(q, sequence, "a publish with x-delay-cancel cancelled it")
	return 1
}

// identifyLast gives an ID to the last message of the delay queue q. It returns the sequence of the
// message that had the ID before, or 0.
func (s *state) identifyLast(q *queue, id delayid.ID) (previous uint64) {
	s.watchDelayID(q, q.messages.Last())
	return s.delayIDs.Put(q.vhost.number, q.number, q.messages.Last(), id)
}

// watchDelayID ends the ID of a message when it leaves q.
func (s *state) watchDelayID(q *queue, sequence uint64) {
	q.messages.Watch(sequence, func(removed uint64) { s.delayIDs.Remove(q.number, removed) })
}

func (s *state) discardOneDelayed(q *queue, sequence uint64, reason string) {
	s.steps.one(MessageDeleted, reason, q, sequence, false)
	s.removeDelayed(q, sequence)
	s.counters.delayedDiscarded++
}

// newDelayIDs collects the IDs that some publishes would add, by vhost. The zero value is empty.
type newDelayIDs struct {
	ids     map[exchangeDelayID]bool
	inVhost map[*vhost]uint64
}

type exchangeDelayID struct {
	exchange *exchange
	id       delayid.ID
}

// checkDelayID adds the IDs of the message that was just routed, and refuses it if they exceed a
// limit. A replacement adds none.
func (s *state) checkDelayID(added *newDelayIDs) Result {
	for _, e := range s.router.delays {
		key, v := exchangeDelayID{e, s.router.id}, e.vhost
		if _, sequence := s.findDelayed(e, key.id); sequence != 0 || added.ids[key] {
			continue
		}
		if added.ids == nil {
			added.ids, added.inVhost = map[exchangeDelayID]bool{}, map[*vhost]uint64{}
		}
		added.ids[key] = true
		added.inVhost[v] += delayid.EntryBytes
		if !v.limits.allows(limitTopologyBytes, v.usage.topology.Bytes+s.delayIDs.VhostBytes(v.number)+added.inVhost[v]) {
			return refuse(QueueFull, "a new x-delay-id would exceed the limit of vhost '%s' (max-topology-bytes): "+
				"cancel delayed messages or raise the limit", v.name)
		}
		if s.delayIDs.Len()+len(added.ids) > delayid.Max {
			return refuse(QueueFull, "a new x-delay-id would exceed the cluster's limit of %d: cancel delayed messages, "+
				"or publish without the header", delayid.Max)
		}
	}
	return Result{}
}

// checkDelayIDsForTx is checkDelayID for all publishes of a transaction. Its cancellations free no
// capacity.
func (s *state) checkDelayIDsForTx(c *Transaction) Result {
	var added newDelayIDs
	for i, o := range c.Operations {
		s.entry.part = i
		p, ok := o.(*Publish)
		if !ok || !mentionsDelay(p.Properties) || s.hasTakenEffect(p) {
			continue
		}
		if s.route(s.vhosts[p.Vhost].exchanges[p.Exchange], p.RoutingKey, p.Properties, fromPublisher); !s.router.identified {
			continue
		}
		if r := s.checkDelayID(&added); r.Code != OK {
			return r
		}
	}
	return Result{}
}

// restoreDelayIDs adds the IDs to a state that has its queues, possibly without messages.
func (s *state) restoreDelayIDs(images []delayid.Image) error {
	for _, i := range images {
		q := s.queues[i.Queue]
		if q == nil || q.vhost.delayQueues[q.delayingExchange("")] != q || !s.delayIDs.Load(q.vhost.number, &i) {
			return fmt.Errorf("%w: queue %d has invalid IDs of delayed messages", store.ErrManifest, i.Queue)
		}
		for sequence := range i.All {
			s.watchDelayID(q, sequence)
		}
	}
	return nil
}

// checkIdentifiedMessages returns an error unless the messages with IDs in a verified image exist.
func checkIdentifiedMessages(images []delayid.Image, queues map[uint64]*msgstore.Queue) error {
	for _, i := range images {
		for sequence := range i.All {
			if next, ok := queues[i.Queue].Next(sequence); !ok || next != sequence {
				return imagecheck.Missing("queue", i.Queue, "delayed message", sequence)
			}
		}
	}
	return nil
}
