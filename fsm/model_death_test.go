package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// kill removes the messages for which f is true and returns their number. If the queue has a
// dead-letter exchange, they move to q.dying.
func (q *modelQueue) kill(reason Reason, f func(*modelMessage) bool) uint64 {
	return q.removeIf(func(x *modelMessage) bool {
		if !f(x) {
			return false
		}
		if q.dead {
			dead := *x
			dead.reason, dead.claimed, dead.Expires = reason, false, 0
			at, _ := slices.BinarySearchFunc(q.dying, x.Sequence, func(y modelMessage, s uint64) int { return cmp.Compare(y.Sequence, s) })
			q.dying = slices.Insert(q.dying, at, dead)
		}
		return true
	})
}

func (m *model) expire(c *Expire) Result {
	q := m.queueByNumber(c.Queue)
	if q == nil {
		return Result{}
	}
	n := q.kill(Expired, func(x *modelMessage) bool { return inRuns(c.Runs, x.Sequence) && q.isExpired(x, m.clock) && !x.claimed })
	m.counters.expired += n
	return Result{Messages: n}
}

// isWithinOwnLimit reports whether the limit of q, which may be nil, allows the given failures.
func (m *model) isWithinOwnLimit(q *modelQueue, failures int64) bool {
	return m.featureLevel >= feature.DefaultDeliveryLimit && slices.Contains(m.queues, q) && (q.limit < 0 || failures <= q.limit)
}

func (m *model) deadLetter(c *DeadLetter) Result {
	if c.Message.Upload != 0 {
		defer m.dropUpload(modelUpload{c.Message.Session, c.Message.Upload})
	}
	q := findFirst(slices.Concat(m.queues, m.draining), func(q *modelQueue) bool { return q.number == c.Queue })
	if q == nil {
		return Result{}
	}
	at := slices.IndexFunc(q.dying, func(x modelMessage) bool { return x.Sequence == c.Sequence })
	if at < 0 {
		return Result{}
	}
	body := c.Message.Body
	if key := (modelUpload{c.Message.Session, c.Message.Upload}); c.Message.Upload != 0 {
		parts, exists := m.uploads[key]
		if !exists || m.totals[key] != uint64(len(parts)) {
			return Result{Code: PreconditionFailed}
		}
		body = bytes.Clone(parts)
	}
	x := q.dying[at]
	if c.Deaths == 0 { // the broker wrote none of the x-death entries, so cycle detection ignores them
		x.history = nil
	}
	history := slices.DeleteFunc(slices.Clone(x.history), func(d modelDeath) bool { return d == modelDeath{q.name, x.reason} })
	history = slices.Insert(history, 0, modelDeath{q.name, x.reason})
	var e *modelExchange
	if q.dead {
		e = m.exchange(q.vhost, "amq.fanout")
	}
	routing := m.routeFrom(e, &c.Message, fromDeadLetter)
	reached := routing.reached
	for to := range reached {
		for _, d := range history {
			from := findFirst(m.queues, func(o *modelQueue) bool { return o.vhost == q.vhost && o.name == d.queue })
			if d.reason == Rejected || d.reason == DeliveryLimit && m.isWithinOwnLimit(from, math.MaxInt64) {
				break
			}
			if d.queue == to.name {
				delete(reached, to)
			}
		}
	}
	keep := q.keep || x.reason == DeliveryLimit && m.isWithinOwnLimit(q, int64(x.DeliveryCount))
	for to := range reached {
		if keep && to != q && !to.hasCapacity(1, len(body)) {
			return Result{Code: QueueFull}
		}
	}
	routed := len(reached) + len(routing.delays)
	if routed+len(routing.duplicate) == 0 && keep {
		return Result{Code: NotFound}
	}
	// Reuse the real encoder, which other tests cover.
	d := newDeath(&queue{name: q.name, rules: arguments.Rules{DeadLetter: true}}, x.reason, c, m.clock)
	m.delay(routing, &Publish{Exchange: "amq.fanout", RoutingKey: d.Key, Properties: d.Properties}, body)
	maps.DeleteFunc(reached, func(to *modelQueue, _ bool) bool { return m.checkQueued(to, &c.Message) })
	fresh := len(reached)
	m.checked = keep
	m.enqueue(reached, "amq.fanout", c.Message.RoutingKey, StripBCC(d.Properties), body, history, uint8(len(history)))
	m.checked = false
	m.recordRouted(routing, &c.Message, routed > 0 && fresh == len(reached))
	routed -= fresh - len(reached)
	if routed > 0 {
		m.counters.deadLettered++
	} else {
		m.counters.deadUnrouted++
	}
	m.counters.routed += uint64(len(reached))
	q.dying = slices.Delete(q.dying, at, at+1)
	m.draining = slices.DeleteFunc(m.draining, func(q *modelQueue) bool { return len(q.dying) == 0 })
	return Result{Routed: uint32(routed)}
}
