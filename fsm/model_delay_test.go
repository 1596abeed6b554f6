package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// drawnDelay is a header table that delays a message by 15 ms.
var drawnDelay = encodeTable("h", "1", "x-delay", "15")

func modelDelay(properties []byte) int64 {
	if bytes.Contains(properties, drawnDelay) {
		return 15
	}
	return 0
}

// withoutDelayedType returns exchange arguments without x-delayed-type.
func withoutDelayedType(arguments []byte) (rest []byte) {
	fields, _ := table.Parse(arguments, nil)
	for _, f := range fields {
		if f.Name != "x-delayed-type" {
			rest = f.Append(rest)
		}
	}
	return rest
}

// delayQueues returns the delay queues of a vhost.
func (m *model) delayQueues(v *modelVhost) (queues []*modelQueue) {
	if v.delayed != nil {
		queues = append(queues, v.delayed)
	}
	for _, e := range m.exchanges {
		if e.vhost == v && e.delayed != nil {
			queues = append(queues, e.delayed)
		}
	}
	return queues
}

// delayingExchange returns the exchange that will route the delayed message x of q, or nil.
func (m *model) delayingExchange(q *modelQueue, x *modelMessage) *modelExchange {
	if q == q.vhost.delayed {
		return m.exchange(q.vhost, x.Exchange)
	}
	return findFirst(m.exchanges, func(e *modelExchange) bool { return e.delayed == q })
}

// delay stores a copy of a message for each exchange that delays it.
func (m *model) delay(r *modelRouting, p *Publish, body []byte) {
	for _, e := range r.delays {
		q := &e.delayed
		if m.featureLevel < 3 {
			q = &e.vhost.delayed
		}
		if *q == nil {
			*q = &modelQueue{number: m.next(), vhost: e.vhost}
		}
		m.wait(*q, p, body, modelDelay(p.Properties))
		m.counters.delayed++
	}
}

// discardDelayed discards the delayed messages of a deleted exchange.
func (m *model) discardDelayed(e *modelExchange) {
	m.deleteDelayQueue(&e.delayed)
	shared := e.vhost.delayed
	if shared == nil || m.featureLevel < 3 {
		return
	}
	found, others := false, false
	for i := range shared.live {
		if x := &shared.live[i]; x.Exchange == e.name && !x.orphaned {
			x.orphaned, found = true, true
		} else if !x.orphaned {
			others = true
		}
	}
	if found && !others {
		m.deleteDelayQueue(&e.vhost.delayed)
	}
}

func (m *model) deleteDelayQueue(q **modelQueue) {
	if *q != nil {
		m.deleted[(*q).number] = true
		m.counters.delayedDiscarded += uint64(len((*q).live))
		*q = nil
	}
}

func (m *model) wait(q *modelQueue, p *Publish, body []byte, ms int64) {
	q.last++
	q.live = append(q.live, modelMessage{Message: Message{Sequence: q.last, Exchange: p.Exchange, RoutingKey: p.RoutingKey,
		Properties: bytes.Clone(p.Properties), Body: bytes.Clone(body), ID: [2]uint64{m.index, m.position}, Expires: max(m.clock, 1) + ms}})
	m.position++
}

func (m *model) release(c *Release) Result {
	key := modelUpload{c.Message.Session, c.Message.Upload}
	if c.Message.Upload != 0 {
		defer m.dropUpload(key)
	}
	var delayQueue *modelQueue
	for _, v := range m.vhosts {
		delayQueue = cmp.Or(delayQueue, findFirst(m.delayQueues(v), func(q *modelQueue) bool { return q.number == c.Queue }))
	}
	if delayQueue == nil {
		return Result{}
	}
	at := slices.IndexFunc(delayQueue.live, func(x modelMessage) bool { return x.Sequence == c.Sequence })
	if at < 0 || delayQueue.live[at].Expires > m.clock {
		return Result{}
	}
	if c.Message.Upload != 0 && m.totals[key] != uint64(len(m.uploads[key])) {
		return Result{Code: PreconditionFailed}
	}
	x := delayQueue.live[at]
	delayQueue.live = slices.Delete(delayQueue.live, at, at+1)
	if x.orphaned {
		m.counters.delayedDiscarded++
		return Result{Messages: 1}
	}
	routing := m.routeFrom(m.delayingExchange(delayQueue, &x), &c.Message, fromDelay)
	reached := routing.reached
	for q := range reached {
		if !q.hasCapacity(1, len(x.Body)) && !(q.overflow == "reject-publish-dlx" && q.dead) && !m.hasSeen(q, &c.Message) {
			m.wait(delayQueue, &c.Message, x.Body, int64(max(1000, len(delayQueue.live)+1)))
			return Result{Messages: 1}
		}
	}
	m.counters.released++
	routed := uint32(len(reached))
	if routed == 0 {
		m.counters.releasedUnrouted++
	}
	m.deduplicate(reached, &c.Message, len(x.Body))
	fresh := uint32(len(reached))
	m.enqueue(reached, x.Exchange, x.RoutingKey, negateDelay(x.Properties, m.featureLevel), x.Body, nil, 0)
	m.counters.routed += uint64(len(reached))
	m.recordRouted(routing, &c.Message, routed > 0 && int(fresh) == len(reached))
	routed -= fresh - uint32(len(reached))
	return Result{Messages: 1, Routed: routed}
}

// release draws a Release, usually of a delayed message that may or may not be due.
func (d drawer) release() Command {
	for _, v := range d.m.vhosts {
		for _, q := range d.m.delayQueues(v) {
			if len(q.live) > 0 && d.bool("this") {
				x := rapid.SampledFrom(q.live).Draw(d.T, "delayed")
				return &Release{Queue: q.number, Sequence: x.Sequence,
					Message: Publish{Exchange: x.Exchange, RoutingKey: x.RoutingKey, Properties: x.Properties, Body: x.Body}}
			}
		}
	}
	return &Release{Queue: d.queue(), Sequence: rapid.Uint64Range(0, 9).Draw(d.T, "sequence"), Message: *d.publish()}
}

// checkDelayed compares the machine's delayed messages with the model's.
func (m *model) checkDelayed(t *rapid.T, machine *Machine) (waiting, size uint64) {
	for _, v := range m.vhosts {
		want := map[string]uint64{}
		var all []DueMessage
		for _, q := range m.delayQueues(v) {
			for _, x := range q.live {
				switch {
				case q != v.delayed:
					want[m.delayingExchange(q, &x).name]++
				case !x.orphaned:
					want[x.Exchange]++
				}
				waiting, size = waiting+1, size+uint64(len(x.Body))
				all = append(all, DueMessage{x.Message, q.number})
			}
		}
		if got := machine.Delayed(v.number); !maps.Equal(got, want) {
			t.Fatalf("vhost %s has delayed messages %v, want %v", v.name, got, want)
		}
		slices.SortFunc(all, func(a, b DueMessage) int {
			return cmp.Or(cmp.Compare(a.Expires, b.Expires), slices.Compare(a.ID[:], b.ID[:]))
		})
		for _, now := range []int64{0, m.clock, m.clock + 7, 1 << 60} {
			checkDue(t, machine, v.number, now, slices.DeleteFunc(slices.Clone(all), func(x DueMessage) bool { return x.Expires > now }))
		}
	}
	return waiting, size
}

// checkDue compares the messages of a vhost that are due at now with the expected ones.
func checkDue(t *rapid.T, machine *Machine, vhost uint64, now int64, due []DueMessage) {
	got, err := machine.ReadDue(vhost, now, 1<<20, 1<<30)
	if err != nil || len(got) != len(due) {
		t.Fatalf("at %d, got %d due messages, error %v; want %d", now, len(got), err, len(due))
	}
	for i, x := range due {
		if g := got[i]; g.Queue != x.Queue || g.Sequence != x.Sequence || g.Expires != x.Expires || g.Exchange != x.Exchange ||
			g.RoutingKey != x.RoutingKey || g.ID != x.ID || !bytes.Equal(g.Properties, x.Properties) || !bytes.Equal(g.Body, x.Body) ||
			!slices.Contains(machine.Delaying(now), x.Queue) {
			t.Fatalf("at %d, got due message %+v, want %+v", now, g, x)
		}
	}
	got, err = machine.ReadDue(vhost, now, 2, 1<<30)
	if err != nil || !slices.EqualFunc(got, due[:min(2, len(due))], func(a, b DueMessage) bool { return a.Expires == b.Expires }) {
		t.Fatalf("at %d, got the earliest messages %+v, error %v; want those of %+v", now, got, err, due)
	}
}
