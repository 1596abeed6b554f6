package follow

import (
	"cmp"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	defaultSpanRate = 1000 // messages per second
	// freeRounds is how often a copy is delivered or routed again before each further time counts
	// towards the rate, as a new message does.
	freeRounds = 16
)

// generatedPrefixes start the names of queues that exist for one client each.
var generatedPrefixes = []string{"amq.gen-", "stomp-subscription-", topic.QueuePrefix}

// Span is a finished span. Its texts come from clients, and may be invalid UTF-8.
type Span struct {
	TraceID    [16]byte
	ID, Parent [8]byte
	Name       string
	Start, End time.Time

	Vhost, Destination, RoutingKey, MessageID, Outcome string

	DeliveryCount uint32 // earlier failed deliveries
	Failed        bool
}

// spanBuilder turns the steps of sampled messages into spans.
type spanBuilder struct {
	env   *Env
	table table

	second   time.Time      // when the current one began
	admitted map[uint64]int // messages in this second, for each vhost that had any in it or the previous one
}

func newSpanBuilder(env *Env) *spanBuilder { return &spanBuilder{env: env, admitted: map[uint64]int{}} }

func (b *spanBuilder) run(ctx context.Context, ready <-chan struct{}, take func() arrivals) {
	for ended := false; !ended; {
		select {
		case <-ready:
		case <-ctx.Done():
			ended = true
		}
		a := take()
		for _, s := range a.steps {
			b.handle(s)
			b.env.Dropped.Add(uint64(b.table.shrink(a.outputs)))
		}
		if a.lost > 0 { // the table may have missed removals
			b.table = table{}
		}
	}
}

// admit reports whether the message of s is within its vhost's share of the rate.
func (b *spanBuilder) admit(s *step) bool {
	if age := s.time.Sub(b.second); age >= time.Second {
		b.second = s.time
		for vhost, n := range b.admitted {
			if b.admitted[vhost] = 0; n == 0 || age >= 2*time.Second {
				delete(b.admitted, vhost)
			}
		}
	}
	b.admitted[s.Vhost.Number]++
	if b.admitted[s.Vhost.Number] > max(cmp.Or(b.env.SpanRate, defaultSpanRate)/len(b.admitted), 1) {
		b.env.Dropped.Add(1)
		return false
	}
	return true
}

// continues reports whether an entry still gets spans after the delivery or routing s.
func (b *spanBuilder) continues(s *step, e *entry) bool {
	e.rounds = min(e.rounds+1, freeRounds)
	return e.rounds < freeRounds || b.admit(s)
}

func (b *spanBuilder) handle(s *step) {
	switch {
	case s.Event == delivered && s.Message != nil:
		b.delivered(s)
	case s.Message != nil:
		b.routed(s)
	default:
		b.table.apply(s, func(e *entry) { b.finish(s, e) })
		b.table.forgetDeleted(s)
	}
}

func (b *spanBuilder) routed(s *step) {
	skipped := len(s.Runs) > 0 && b.table.sawArrival(s.Place, s.Runs[0].From)
	b.table.noteArrivals(s)
	rounds := uint8(0)
	if source := b.table.takeSource(s); source != nil {
		b.finish(s, source)
		if !b.continues(s, source) {
			return
		}
		rounds = source.rounds
	} else if skipped || !b.admit(s) {
		return
	}
	b.env.Dropped.Add(uint64(s.Omitted))
	m, outcome := newMessage(s), delivered // a direct reply that arrives has no outcomes
	for i, o := range s.Outcomes {
		if i == 0 || isFailure(o.Event) || o.Event == fsm.MessageStored && !isFailure(outcome) {
			outcome = o.Event
		}
		b.table.put(s.Vhost.Number, o.Place, o.Sequence, &entry{message: m, since: s.time, rounds: rounds})
	}
	m.context.parent = b.export(s, "route", fsm.MessagePlace{Name: m.exchange}, &entry{message: m, since: s.began}, outcome)
}

func (b *spanBuilder) delivered(s *step) {
	sequence := s.Message.Sequence
	e := b.table.get(s.Place, sequence)
	switch {
	case e != nil:
		e.deliveries = s.Message.DeliveryCount
		b.finish(s, e)
		if !b.continues(s, e) {
			b.table.remove(b.table.queues[s.Place.Queue], sequence)
		}
	case b.table.sawArrival(s.Place, sequence) || !b.admit(s):
		return
	default:
		e = &entry{message: newMessage(s), deliveries: s.Message.DeliveryCount}
		b.table.put(s.Vhost.Number, s.Place, sequence, e)
	}
	if e.since, e.delivered = s.time, true; !isTracked(s.Place, sequence) {
		b.finish(s, e)
	}
}

// finish exports the span of an entry that s ends.
func (b *spanBuilder) finish(s *step, e *entry) {
	if e.delivered {
		b.export(s, "deliver", s.Place, e, e.event(s))
	} else if !e.dying {
		b.export(s, "wait", s.Place, e, s.Event)
	}
}

func (b *spanBuilder) export(s *step, name string, p fsm.MessagePlace, e *entry, outcome fsm.MessageEvent) (id [8]byte) {
	destination := auth.ExchangeName(p.Name)
	if !p.Exclusive && !slices.ContainsFunc(generatedPrefixes, func(x string) bool { return strings.HasPrefix(p.Name, x) }) {
		name += " " + destination
	}
	binary.BigEndian.PutUint64(id[:], max(rand.Uint64(), 1))
	b.env.ExportSpan(Span{TraceID: e.context.trace, ID: id, Parent: e.context.parent, Name: name,
		Start: e.since, End: e.since.Add(s.time.Sub(e.since)), // a step of the wall clock does not change its length
		Vhost: s.Vhost.Name, Destination: destination, RoutingKey: e.key, MessageID: e.id, Outcome: string(outcome),
		DeliveryCount: e.deliveries, Failed: isFailure(outcome)})
	return id
}

func isFailure(e fsm.MessageEvent) bool {
	return e == fsm.MessageUnroutable || e == fsm.MessageRefused || e == fsm.MessageRejected || e == fsm.MessageExpired ||
		e == fsm.MessageDropped
}
