package fsm

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
)

// modelGuards is what keeps a queue's messages from auto-delete and from its length limits.
type modelGuards struct {
	paused                bool
	heldUntil             int64
	surplus, surplusBytes int
}

func TestGuardsEqualModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		playAgainstModel(t, new(counters), func(d drawer) Command {
			if d.m.featureLevel < feature.Guards {
				return d.raise()
			}
			name := drawOf(d, "guarded queue", "g0", "g1")
			switch drawOf(d, "group", "guard", "guard", "queue", "binding", "presence", "publish", "publish", "settle", "death", "any") {
			case "guard":
				return d.guardCommand()
			case "queue":
				return &PutQueue{Vhost: 1, Name: name, Durable: true, AutoDelete: d.bool("auto-delete"), Arguments: d.limits()}
			case "binding":
				return &PutBinding{Vhost: 1, Source: "amq.fanout", Destination: name}
			case "presence":
				return &ConsumerPresence{Queue: d.queue(), Present: d.bool("present")}
			case "publish":
				return &Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(nil, 2), Body: []byte("body")}
			case "settle":
				return d.settle()
			case "death":
				return d.deadLetter()
			}
			return d.command()
		})
	})
}

// guardCommand draws a pause, a recovery, or a removal with a preview.
func (d drawer) guardCommand() Command {
	if d.m.featureLevel < feature.Guards {
		return d.raise()
	}
	q := d.queue()
	upto := Preview{{Queue: q, Last: rapid.Uint64Range(0, 6).Draw(d.T, "last")}}
	switch drawOf(d, "guard", "pause", "recovery", "purge", "deletion") {
	case "pause":
		return &PauseQueue{Queue: drawOf(d, "paused queue", append(d.m.queueNumbers(), 0)...), Paused: d.bool("paused")}
	case "recovery":
		return &RecordRecovery{ID: drawOf(d, "recovery", "r1", "r2")}
	case "purge":
		return &Previewed{Upto: upto, Command: &Purge{Queue: q, Held: d.runs()}}
	}
	return &Previewed{Upto: upto, Command: &DeleteQueue{Vhost: d.vhost(), Name: d.queueName(), Session: d.session()}}
}

func (m *model) queueNumbers() (numbers []uint64) {
	for _, q := range m.queues {
		numbers = append(numbers, q.number)
	}
	return numbers
}

func (m *model) applyGuard(c Command) Result {
	switch c := c.(type) {
	case *PauseQueue:
		q := m.queueByNumber(c.Queue)
		if q == nil {
			return Result{Code: NotFound}
		}
		if q.paused != c.Paused && !q.inUse {
			q.since, q.hadConsumer = m.clock, q.hadConsumer && !q.autoDelete
		}
		q.paused = c.Paused
	case *RecordRecovery:
		if c.ID == m.recovery {
			return Result{}
		}
		m.recovery = c.ID
		for _, q := range m.queues {
			q.heldUntil = m.clock + hold.Period
			for _, x := range q.live {
				if x.claimed {
					q.surplus, q.surplusBytes = q.surplus+1, q.surplusBytes+len(x.Body)
				}
			}
			count, size := q.excess(true)
			q.surplus, q.surplusBytes = max(q.surplus, count), max(q.surplusBytes, size)
		}
		return Result{Created: true}
	case *Previewed:
		return m.applyPreviewed(c)
	}
	return Result{}
}

func (m *model) applyPreviewed(c *Previewed) Result {
	newer := func(q *modelQueue) (runs []Run) {
		for _, x := range q.live {
			if x.Sequence > c.Upto.Last(q.number) {
				runs = append(runs, Run{From: x.Sequence, To: x.Sequence})
			}
		}
		return runs
	}
	switch c := c.Command.(type) {
	case *Purge:
		if q := m.queueByNumber(c.Queue); q != nil {
			spared := newer(q)
			r := m.apply(&Purge{Queue: c.Queue, Held: slices.Concat(c.Held, spared)})
			r.Routed = uint32(len(spared))
			return r
		}
	case *DeleteQueue:
		if q := m.queue(m.vhost(c.Vhost), c.Name); q != nil && len(newer(q)) > 0 {
			return Result{Code: PreconditionFailed}
		}
	}
	return m.apply(c.Command)
}

func (m *model) isHeld(q *modelQueue) bool { return m.clock < q.heldUntil }

// excess returns by how much the queue's messages exceed its length limits.
func (q *modelQueue) excess(withClaimed bool) (count, size int) {
	for _, x := range q.live {
		if withClaimed || !x.claimed {
			count, size = count+1, size+len(x.Body)
		}
	}
	over := func(n int, limit int64) int {
		if limit < 0 {
			return 0
		}
		return max(n-int(limit), 0)
	}
	return over(count, q.length), over(size, q.bytes)
}

// keepReady lets a held queue keep its ready messages.
func (m *model) keepReady(q *modelQueue) {
	if count, size := q.excess(false); m.isHeld(q) {
		q.surplus, q.surplusBytes = max(q.surplus, count), max(q.surplusBytes, size)
	}
}

// shrinkSurpluses follows each entry.
func (m *model) shrinkSurpluses() {
	for _, q := range m.queues {
		count, size := q.excess(true)
		q.surplus, q.surplusBytes = min(q.surplus, count), min(q.surplusBytes, size)
	}
}

// consumersLeft follows the departure of a queue's last consumer.
func (m *model) consumersLeft(q *modelQueue) {
	if len(q.live) == 0 {
		q.heldUntil = 0
	}
	switch {
	case !q.autoDelete:
	case q.paused || m.isHeld(q):
		q.hadConsumer = false
	case q.hadConsumer:
		m.removeQueue(q)
	}
}
