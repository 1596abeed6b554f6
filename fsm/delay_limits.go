package fsm

import "github.com/warrenmq/warren/fsm/internal/tables/delayid"

// IDs and schedule queues stay in memory, so a publish that needs more of them can be refused.

// delayGrowth collects what some publishes would add. The zero value is empty.
type delayGrowth struct {
	copies  map[scopedID]int // the most that have each ID, if that is more than now
	ids     int
	queues  map[targetedKey]bool
	inVhost map[*vhost]uint64 // bytes
	several bool              // an earlier publish may have cancelled the holder of an ID
}

type scopedID struct {
	scope delayid.Scope
	id    delayid.ID
}

// grow adds bytes to v, and reports whether its max-topology-bytes allows that.
func (g *delayGrowth) grow(s *state, v *vhost, bytes uint64) bool {
	if g.inVhost == nil {
		g.copies, g.queues, g.inVhost = map[scopedID]int{}, map[targetedKey]bool{}, map[*vhost]uint64{}
	}
	g.inVhost[v] += bytes
	return v.limits.allows(limitTopologyBytes, v.usage.topology.Bytes+s.delayIDs.VhostBytes(v.number)+g.inVhost[v])
}

// checkDelayLimits adds the message that was just routed from e, and refuses it if it exceeds a limit.
func (s *state) checkDelayLimits(g *delayGrowth, e *exchange) Result {
	r := &s.router
	for _, early := range r.scheduled {
		// A queue's first schedule queue is always allowed, because the queues are limited too.
		n := targetedKey{early.target, scheduleKey{exchange: e.name}}
		if n.target.scheduled == nil || e.vhost.newestScheduled[n] != nil || g.queues[n] {
			continue
		}
		if !g.grow(s, e.vhost, scheduleQueueSize(n.key.arguments(n.target)).Bytes()) {
			return refuse(QueueFull, "scheduling through one more exchange would exceed the limit of vhost '%s' "+
				"(max-topology-bytes): use fewer exchanges for queue '%s', or raise the limit", e.vhost.name, n.target.name)
		}
		g.queues[n] = true
	}
	if !r.identified {
		return Result{}
	}
	for _, delaying := range r.delays {
		if refusal := s.checkDelayID(g, delaying, 1); refusal.Code != OK {
			return refusal
		}
	}
	return s.checkDelayID(g, e, len(r.scheduled))
}

// checkDelayID is checkDelayLimits for the copies that get the message's ID at e. A replacement adds
// only those that exceed the replaced ones.
func (s *state) checkDelayID(g *delayGrowth, e *exchange, copies int) Result {
	key := scopedID{e.delayScope(), s.router.id}
	if _, identified := s.claimDelayID(key.scope); !identified && !g.several {
		return Result{}
	}
	existing, _ := s.delayIDs.Find(key.scope, key.id)
	more := copies - max(len(existing), g.copies[key])
	if more <= 0 {
		return Result{}
	}
	r := s.checkMoreDelayIDs(g, e.vhost, more)
	g.copies[key] = copies
	return r
}

// checkMoreDelayIDs adds IDs to a vhost, and refuses them if they exceed a limit.
func (s *state) checkMoreDelayIDs(g *delayGrowth, v *vhost, more int) Result {
	if !g.grow(s, v, uint64(more)*delayid.EntryBytes) {
		return refuse(QueueFull, "a new x-delay-id would exceed the limit of vhost '%s' (max-topology-bytes): "+
			"cancel delayed messages or raise the limit", v.name)
	}
	g.ids += more
	limit, advice := s.delayIDs.Capacity(), ""
	if s.delayIDs.Len()+g.ids <= limit {
		return Result{}
	}
	if limit < delayid.Max {
		advice = "; the limit grows with the smallest --memory of the nodes"
	}
	return refuse(QueueFull, "a new x-delay-id would exceed the cluster's limit of %d: cancel delayed messages, "+
		"or publish without the header%s", limit, advice)
}

// checkDelayLimitsForTx is checkDelayLimits for all publishes of a transaction. Its cancellations free no
// capacity.
func (s *state) checkDelayLimitsForTx(c *Transaction) Result {
	g := delayGrowth{several: true}
	for i, o := range c.Operations {
		s.entry.part = i
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		v := s.vhosts[p.Vhost]
		if !mentionsDelay(p.Properties) && (v.scheduleQueues == 0 || v.limits[limitTopologyBytes] == 0) || s.hasTakenEffect(p) {
			continue
		}
		e := v.exchanges[p.Exchange]
		s.route(e, p.RoutingKey, p.Properties, fromPublisher)
		if r := s.checkDelayLimits(&g, e); r.Code != OK {
			return r
		}
	}
	return Result{}
}
