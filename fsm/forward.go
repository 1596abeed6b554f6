package fsm

import (
	"cmp"
	"slices"
)

// A Forward occurs only in logs of feature level 15.

// withholding selects the queues that a Forward passes over.
type withholding struct {
	skip     map[uint64]bool
	withheld []Result // of the current message
}

// filter removes the full and the skipped queues in place, and records them.
func (w *withholding) filter(queues []*queue, body uint64) []*queue {
	queues = slices.DeleteFunc(queues, func(q *queue) bool {
		if !w.skip[q.number] && q.hasCapacity(1, body) {
			return false
		}
		w.skip[q.number], w.withheld = true, append(w.withheld, Result{Queue: q.number})
		return true
	})
	slices.SortFunc(w.withheld, func(a, b Result) int { return cmp.Compare(a.Queue, b.Queue) })
	return queues
}

func (s *state) applyForward(c *Forward) Result {
	defer s.uploads.DropTransaction(&c.Transaction)
	w := &withholding{skip: make(map[uint64]bool, len(c.Skip))}
	for _, number := range c.Skip {
		w.skip[number] = true
	}
	parts := make([]Result, len(c.Operations))
	for i, o := range c.Operations {
		switch p, ok := o.(*Publish); {
		case i > 0 && parts[i-1].Code != OK:
			parts[i] = parts[i-1]
		case !ok:
			parts[i] = refuse(CommandInvalid, "only publishes can be forwarded")
		case c.Only != 0:
			parts[i] = s.forwardTo(s.queues[c.Only], p, w)
		default:
			parts[i] = s.publishExcept(p, w)
		}
		if parts[i].Parts, w.withheld = w.withheld, nil; parts[0].Code != OK {
			return parts[0]
		}
	}
	return Result{Parts: parts}
}

// forwardTo gives a queue the copy that an earlier Forward has withheld. q is nil if it was deleted.
func (s *state) forwardTo(q *queue, p *Publish, w *withholding) Result {
	switch {
	case q == nil || q.vhost.number != p.Vhost || q.isDelayQueue():
		return Result{}
	case len(p.Properties) > maxPropertyBytes || max(len(p.Exchange), len(p.RoutingKey)) > MaxNameBytes:
		return refuse(ContentTooLarge, "the properties, the exchange or the routing key are too long")
	case !s.uploads.HasBody(p):
		return s.refuseIncomplete(q.vhost, p)
	}
	size := s.sizeOf(p, 1)
	if limit, _, exceeded := q.vhost.exceededBy(q.vhost.usage.messages, size); exceeded {
		return refuse(QueueFull, "the message would exceed the limit of vhost '%s' (%s)", q.vhost.name, limitTable[limit].name)
	}
	queues, _ := s.filterDuplicates(w.filter([]*queue{q}, size.Bodies), p.Properties, size.Bodies)
	if len(queues) == 0 {
		return Result{}
	}
	s.enqueueRouted(q, p)
	return Result{Routed: 1, Longest: Backlog{Queue: q.number, Bytes: q.messages.Bytes(), Stored: q.messages.StoredBytes()}}
}
