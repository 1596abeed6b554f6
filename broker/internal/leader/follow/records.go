package follow

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Record is a line of a trace. docs/reference/management-api.md describes its fields.
type Record struct {
	Time          time.Time        `json:"time"`
	Event         fsm.MessageEvent `json:"event"`
	Message       string           `json:"message,omitempty"`
	ID            string           `json:"id,omitempty"`
	Count         uint64           `json:"count,omitempty"`
	MessageID     string           `json:"message_id,omitempty"`
	CorrelationID string           `json:"correlation_id,omitempty"`
	TraceID       string           `json:"trace_id,omitempty"`
	Exchange      string           `json:"exchange,omitempty"`
	RoutingKey    string           `json:"routing_key,omitempty"`
	Queue         string           `json:"queue,omitempty"`
	To            []string         `json:"to,omitempty"`
	Client        *Client          `json:"client,omitempty"`
	Consumer      string           `json:"consumer,omitempty"`
	DeliveryCount uint32           `json:"delivery_count,omitempty"`
	Untracked     bool             `json:"untracked,omitempty"`
	ElapsedMS     *float64         `json:"elapsed_ms,omitempty"`
	Reason        string           `json:"reason,omitempty"`
	Content       json.RawMessage  `json:"content,omitempty"`
}

// recordBuilder turns steps into the records of one trace.
type recordBuilder struct {
	query  Query
	viewer *Viewer
	env    *Env
	emit   func(*Record)

	table          table
	reportedFanOut bool
	reportedCC     bool
	mayReadContent bool // of the current step
}

func (b *recordBuilder) handle(s *step) {
	b.mayReadContent = s.Message != nil && b.viewer.mayReadContent(s)
	switch {
	case s.Event == delivered && s.Message != nil:
		b.delivered(s)
	case s.Event == discarded:
		b.discarded(s)
	case s.Message != nil:
		b.routed(s)
	default:
		b.changed(s)
	}
}

// selects is Query.selects, but does not let a filter reveal private headers.
func (b *recordBuilder) selects(m *fsm.Message, passed []string) bool {
	return (b.mayReadContent || b.query.Matches == nil) && b.query.selects(m, passed)
}

// newMessage adds the correlation ID, which is as private as the other properties.
func (b *recordBuilder) newMessage(s *step) *message {
	m := newMessage(s)
	if b.mayReadContent {
		id, _ := amqp091.PropertyBytes(s.Message.Properties).Value(amqp091.PropertyCorrelationID)
		m.correlation = string(id)
	}
	return m
}

// gap reports that any followed message may lack steps. Other gaps name a message or a place.
func (b *recordBuilder) gap(at time.Time, reason string) {
	b.emit(&Record{Time: at, Event: "gap", Reason: reason})
}

// show completes and emits the record of an entry, if the user may read it.
func (b *recordBuilder) show(s *step, place fsm.MessagePlace, e *entry, r Record) {
	if !b.viewer.mayRead(place, e.message) {
		return
	}
	r.Time, r.Message, r.MessageID, r.Reason = s.time, b.format(e.label), e.id, withoutCode(r.Reason)
	r.Exchange, r.RoutingKey, r.Queue, r.CorrelationID = auth.ExchangeName(e.exchange), e.key, queueOf(place), e.correlation
	if e.copyID[0] != 0 {
		r.ID = b.format(e.copyID)
	}
	if e.context.trace != [16]byte{} {
		r.TraceID = hex.EncodeToString(e.context.trace[:])
	}
	if !e.since.IsZero() {
		r.ElapsedMS = new(float64(s.time.Sub(e.since).Microseconds()) / 1000)
	}
	if !e.shown && s.Message != nil && b.query.Describe != nil && b.mayReadContent {
		e.shown, r.Content = true, b.query.Describe(s.Message, s.bodyBytes)
	}
	b.emit(&r)
}

// format returns the text of an ID or a label, which is unique in the cluster.
func (b *recordBuilder) format(id [2]uint64) string {
	if id[0] == 0 {
		return fmt.Sprintf("%d-%d", b.env.Term, id[1])
	}
	return fmt.Sprintf("%d.%d", id[0], id[1])
}

// withoutCode removes the name of an AMQP reply code from an error's text.
func withoutCode(text string) string {
	if code, rest, ok := strings.Cut(text, " - "); ok && code == strings.ToUpper(code) {
		return rest
	}
	return text
}

func (b *recordBuilder) routed(s *step) {
	b.table.noteArrivals(s)
	source, outcomes := b.table.takeSource(s), s.Outcomes
	whole := source != nil || b.query.includes(s.Place)
	// This gap does not depend on the filter, or it would reveal the headers of unreadable messages.
	if s.Omitted > 0 && whole && !b.reportedFanOut && !b.viewer.mayRead(s.Place, newMessage(s)) {
		b.reportedFanOut = true
		b.emit(&Record{Time: s.time, Event: "gap", Message: b.format(s.label),
			Reason: "some messages reach more queues than a trace follows; trace one queue to see all of its messages"})
	}
	if !whole {
		i := slices.IndexFunc(outcomes, func(o fsm.MessageOutcome) bool { return b.query.includes(o.Place) })
		if i < 0 {
			return
		}
		outcomes = outcomes[i : i+1]
	}
	if source == nil && !b.selects(s.Message, s.Exchanges) && !b.selects(s.Original, nil) {
		return
	}
	m := b.newMessage(s)
	head, r := &entry{message: m}, Record{Event: s.Event, Client: s.client, Reason: s.Reason}
	if source != nil {
		m.label, m.shown, head.copyID, head.since = source.label, source.shown, source.copyID, source.since
	}
	for _, o := range outcomes {
		if s.Event != fsm.MessagePublished && o.Event == fsm.MessageStored && b.viewer.mayRead(o.Place, m) {
			r.To = append(r.To, o.Place.Name)
		}
	}
	b.show(s, s.Place, head, r)
	for _, o := range outcomes {
		e := &entry{message: m, copyID: o.ID}
		b.show(s, o.Place, e, b.arrival(o))
		e.since = s.time
		b.table.put(s.Vhost.Number, o.Place, o.Sequence, e)
		if o.Place.Stream && o.Sequence != 0 && !(b.query.includes(o.Place) && b.query.selects(s.Message, nil)) &&
			b.table.queue(s.Vhost.Number, o.Place.Queue).firstGap(delivered) {
			b.show(s, o.Place, &entry{message: m}, Record{Event: "gap",
				Reason: fmt.Sprintf("the filter cannot follow such messages out of stream '%s'; trace that queue", o.Place.Name)})
		}
	}
	if s.Omitted > 0 && whole {
		b.env.Dropped.Add(uint64(s.Omitted))
		b.show(s, s.Place, &entry{message: m}, Record{Event: "gap",
			Reason: fmt.Sprintf("the trace follows only %d of the message's %d copies", len(outcomes), len(outcomes)+s.Omitted)})
	}
}

// arrival begins the record of an outcome. The consumers are counted now, shortly after the step.
func (b *recordBuilder) arrival(o fsm.MessageOutcome) Record {
	r := Record{Event: o.Event, Reason: o.Reason}
	if o.Event == fsm.MessageStored {
		r.Untracked = !isTracked(o.Place, o.Sequence)
		if r.Reason == "" && b.env.Consumers(o.Place.Queue) == 0 {
			r.Reason = "no consumer"
		}
	}
	return r
}

// discarded handles a message that has reached no queue, and whose properties are unknown.
func (b *recordBuilder) discarded(s *step) {
	q, o, e := &b.query, s.Outcomes[0], &entry{message: newMessage(s)}
	e.shown = true
	switch hasKey := s.addressParts > 1; {
	case q.Queue != "":
	case s.addressParts == 0:
		b.emit(&Record{Time: s.time, Event: "gap", Message: b.format(s.label), Client: s.client, Reason: o.Reason})
	case q.Exchange != "" && q.Exchange != auth.ExchangeName(e.exchange):
	case !b.viewer.mayRead(s.Place, e.message):
		if name := auth.ExchangeName(e.exchange); !hasKey && b.viewer.Exchange(auth.Read, name) == nil {
			b.emit(&Record{Time: s.time, Event: "gap", Message: b.format(s.label), Exchange: name, Client: s.client,
				Reason: "a message was refused before its key was read"})
		}
	case q.MatchesKey != nil && hasKey && !q.MatchesKey(e.key):
		if !b.reportedCC {
			b.reportedCC = true
			b.show(s, s.Place, e, Record{Event: "gap", Client: s.client,
				Reason: "the filter cannot examine the CC keys of this and later messages that are discarded before routing"})
		}
	case q.needsProperties(), q.MatchesKey != nil && !hasKey:
		b.show(s, s.Place, e, Record{Event: "gap", Client: s.client,
			Reason: fmt.Sprintf("the filter cannot examine a message (%s: %s)", o.Event, withoutCode(o.Reason))})
	default:
		b.show(s, s.Place, e, Record{Event: fsm.MessagePublished, Client: s.client})
		b.show(s, s.Place, e, Record{Event: o.Event, Reason: o.Reason})
	}
}

func (b *recordBuilder) delivered(s *step) {
	m := s.Message
	b.table.noteDelivery(s)
	e := b.table.get(s.Place, m.Sequence)
	if e == nil {
		if !b.query.includes(s.Place) || !b.selects(m, nil) {
			return
		}
		e = &entry{message: b.newMessage(s), copyID: m.ID}
		b.table.put(s.Vhost.Number, s.Place, m.Sequence, e)
	}
	b.show(s, s.Place, e, Record{Event: delivered, Client: s.client, Consumer: s.consumer, DeliveryCount: m.DeliveryCount,
		Untracked: !isTracked(s.Place, m.Sequence)})
	e.since = s.time
}

// changed handles a step that names stored messages.
func (b *recordBuilder) changed(s *step) {
	defer b.table.forgetDeleted(s)
	followed := b.table.apply(s, func(e *entry) {
		own := ""
		if s.Event == fsm.MessageExpired && e.expiration != "" {
			own = "expiration is " + e.expiration + " ms"
		}
		reasons := slices.DeleteFunc([]string{e.cause, own, s.Reason}, func(text string) bool { return text == "" })
		b.show(s, s.Place, e, Record{Event: e.event(s), Client: s.client, Reason: strings.Join(reasons, ", ")})
	})
	if followed >= s.Count || !b.query.includes(s.Place) || !b.viewer.mayRead(s.Place, &message{}) {
		return
	}
	r := &Record{Time: s.time, Event: s.Event, Queue: queueOf(s.Place)}
	if s.Place.Exchange {
		r.Exchange = auth.ExchangeName(s.Place.Name)
	}
	if !b.query.needsContent() {
		r.Count, r.Client, r.Consumer, r.Reason = s.Count-followed, s.client, s.consumer, s.Reason
		b.emit(r)
		return
	}
	// Dying messages are examined when they are dead-lettered.
	if q := b.table.queue(s.Vhost.Number, s.Place.Queue); !s.Dying && !q.examinedAll(s.Runs) && q.firstGap(s.Event) {
		r.Event, r.Reason = "gap", fmt.Sprintf("earlier messages in '%s' are being %s, and the filter cannot examine them",
			cmp.Or(r.Queue, r.Exchange), s.Event)
		if s.Event == delivered {
			r.Reason = fmt.Sprintf("the filter cannot examine what '%s' delivers over the stream protocol; "+
				"trace that queue without other filters to see the counts", r.Queue)
		}
		b.emit(r)
	}
}
