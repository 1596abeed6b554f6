package fsm

import (
	"bytes"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/table"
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

func (m *model) delay(v *modelVhost, p *Publish, body []byte, ms int64) {
	if v.delayed == nil {
		v.delayed = &modelQueue{number: m.next(), vhost: v}
	}
	m.wait(v, p, body, ms)
	m.counters.delayed++
}

func (m *model) wait(v *modelVhost, p *Publish, body []byte, ms int64) {
	q := v.delayed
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
	v := findFirst(m.vhosts, func(v *modelVhost) bool { return v.delayed != nil && v.delayed.number == c.Queue })
	if v == nil {
		return Result{}
	}
	at := slices.IndexFunc(v.delayed.live, func(x modelMessage) bool { return x.Sequence == c.Sequence })
	if at < 0 || v.delayed.live[at].Expires > m.clock {
		return Result{}
	}
	if c.Message.Upload != 0 && m.totals[key] != uint64(len(m.uploads[key])) {
		return Result{Code: PreconditionFailed}
	}
	x := v.delayed.live[at]
	v.delayed.live = slices.Delete(v.delayed.live, at, at+1)
	reached := map[*modelQueue]bool{}
	m.route(m.exchange(v, x.Exchange), &c.Message, map[*modelExchange]bool{}, reached)
	for q := range reached {
		if !q.hasCapacity(1, len(x.Body)) && !(q.overflow == "reject-publish-dlx" && q.dead) && !q.window.has(&c.Message, m.clock) {
			m.wait(v, &c.Message, x.Body, int64(max(1000, len(v.delayed.live)+1)))
			return Result{Messages: 1}
		}
	}
	m.counters.released++
	routed := uint32(len(reached))
	if routed == 0 {
		m.counters.releasedUnrouted++
	}
	for q := range reached {
		if m.checkDuplicate(&q.window, &c.Message) {
			delete(reached, q)
		} else if m.checked || q.hasCapacity(1, len(x.Body)) {
			m.recordSeen(&q.window, &c.Message)
		}
	}
	fresh := uint32(len(reached))
	m.enqueue(reached, x.Exchange, x.RoutingKey, negateDelay(x.Properties, m.featureLevel), x.Body, nil, 0)
	m.counters.routed += uint64(len(reached))
	routed -= fresh - uint32(len(reached))
	return Result{Messages: 1, Routed: routed}
}

// release draws a Release, usually of a delayed message that may or may not be due.
func (d drawer) release() Command {
	for _, v := range d.m.vhosts {
		if v.delayed != nil && len(v.delayed.live) > 0 && d.bool("this") {
			x := rapid.SampledFrom(v.delayed.live).Draw(d.T, "delayed")
			return &Release{Queue: v.delayed.number, Sequence: x.Sequence,
				Message: Publish{Exchange: x.Exchange, RoutingKey: x.RoutingKey, Properties: x.Properties, Body: x.Body}}
		}
	}
	return &Release{Queue: d.queue(), Sequence: rapid.Uint64Range(0, 9).Draw(d.T, "sequence"), Message: *d.publish()}
}

// checkDelayed compares the machine's delayed messages with the model's.
func (m *model) checkDelayed(t *rapid.T, machine *Machine) (waiting, size uint64) {
	for _, v := range m.vhosts {
		if v.delayed == nil {
			continue
		}
		want := map[string]uint64{}
		for _, x := range v.delayed.live {
			want[x.Exchange]++
			size += uint64(len(x.Body))
		}
		waiting += uint64(len(v.delayed.live))
		if got := machine.Delayed(v.number); !maps.Equal(got, want) {
			t.Fatalf("vhost %s has delayed messages %v, want %v", v.name, got, want)
		}
		for _, now := range []int64{0, m.clock, m.clock + 7, 1 << 60} {
			var due []modelMessage
			for _, x := range v.delayed.live {
				if x.Expires <= now {
					due = append(due, x)
				}
			}
			slices.SortStableFunc(due, func(a, b modelMessage) int { return int(a.Expires - b.Expires) })
			got, err := machine.ReadDelayed(v.delayed.number, now, 1<<20, 1<<30)
			if err != nil || len(got) != len(due) || slices.Contains(machine.Delaying(now), v.delayed.number) != (len(due) > 0) {
				t.Fatalf("at %d, got %d due messages, error %v; want %d", now, len(got), err, len(due))
			}
			for i, x := range due {
				if g := got[i]; g.Sequence != x.Sequence || g.Expires != x.Expires || g.Exchange != x.Exchange || g.RoutingKey != x.RoutingKey || g.ID != x.ID ||
					!bytes.Equal(g.Properties, x.Properties) || !bytes.Equal(g.Body, x.Body) {
					t.Fatalf("at %d, got due message %+v, want %+v", now, g, x)
				}
			}
		}
	}
	return waiting, size
}
