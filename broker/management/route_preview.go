package management

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

func traceRoutes() []route {
	return []route{
		{post, "exchanges/{vhost}/{exchange}/route", seeContents, (*call).trace},
		{get, "trace/{vhost}", followMessages, (*call).follow},
	}
}

// traceResponse is the JSON form of fsm.Trace.
type traceResponse struct {
	Outcome     string           `json:"outcome"`
	RoutingKeys []string         `json:"routing_keys"`
	Delay       int64            `json:"delay"`
	Exchanges   []tracedExchange `json:"exchanges"`
	Queues      []tracedQueue    `json:"queues"`
	Totals      traceTotals      `json:"totals"`
	Truncated   bool             `json:"truncated"`
	Incomplete  bool             `json:"incomplete"`
}

type traceTotals struct {
	Exchanges int `json:"exchanges"`
	Enqueued  int `json:"enqueued"`
	Duplicate int `json:"duplicate"`
	Full      int `json:"full"`
}

type tracedExchange struct {
	Name         string           `json:"name"`
	Type         string           `json:"type"`
	RoutesAs     string           `json:"routes_as"`
	Outcome      fsm.TraceOutcome `json:"outcome"`
	Delays       bool             `json:"delays"`
	AfterDelay   bool             `json:"after_delay"`
	Alternate    *tracedAlternate `json:"alternate"`
	Bindings     []tracedBinding  `json:"bindings"`
	BindingCount int              `json:"binding_count"`
	MatchedCount int              `json:"matched_count"`
}

type tracedAlternate struct {
	Name   string `json:"name"`
	Policy string `json:"policy,omitempty"`
	Exists bool   `json:"exists"`
	Taken  bool   `json:"taken"`
	Repeat bool   `json:"repeat"`
}

type tracedBinding struct {
	Destination     string `json:"destination"`
	DestinationType string `json:"destination_type"`
	RoutingKey      string `json:"routing_key"`
	Arguments       object `json:"arguments"` // null if they are too large
	Matched         bool   `json:"matched"`
	Repeat          bool   `json:"repeat"`
}

type tracedQueue struct {
	Name       string           `json:"name"`
	Outcome    fsm.TraceOutcome `json:"outcome"`
	AfterDelay bool             `json:"after_delay"`
}

// trace responds with the route that a message would take. It accepts the body of a publish.
func (c *call) trace() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	b, err := c.declaration("routing_key", "properties")
	if err != nil {
		return err
	}
	if b["headers"] != nil {
		return badRequest("headers belong inside properties")
	}
	key, properties, err := b.envelope()
	if err != nil {
		return err
	}
	t, err := c.inspection.Trace(v, x.Name, key, properties)
	if err != nil {
		return err
	}
	response := newTraceResponse(&t)
	if broker.IsReply(x.Name, key) { // the session delivers these without routing them
		response.Outcome, response.Queues, response.Totals = "direct_reply", []tracedQueue{}, traceTotals{Exchanges: 1}
		response.Exchanges = []tracedExchange{{Type: x.Type, RoutesAs: x.Type, Outcome: fsm.TraceUnmatched,
			Bindings: []tracedBinding{}}}
	}
	return c.ok(response)
}

func newTraceResponse(t *fsm.Trace) traceResponse {
	r := traceResponse{Outcome: traceOutcome(t), RoutingKeys: t.Keys, Delay: t.Delay, Queues: []tracedQueue{},
		Totals:    traceTotals{t.ExchangeCount, t.Enqueued, t.Duplicates, t.Full},
		Truncated: t.Truncated, Incomplete: t.Incomplete}
	for i := range t.Exchanges {
		r.Exchanges = append(r.Exchanges, newTracedExchange(&t.Exchanges[i]))
	}
	for _, q := range t.Queues {
		r.Queues = append(r.Queues, tracedQueue(q))
	}
	return r
}

// traceOutcome sums up a trace in one word.
func traceOutcome(t *fsm.Trace) string {
	switch {
	case t.Enqueued > 0:
		return "routed"
	case t.Incomplete:
		return "unknown"
	case t.Full > 0:
		return string(fsm.TraceFull)
	case t.Duplicates+t.Deduplicated > 0:
		return string(fsm.TraceDuplicate)
	case t.Exchanges[0].Outcome == fsm.TraceInternal, t.Exchanges[0].Outcome == fsm.TraceCancel:
		return string(t.Exchanges[0].Outcome)
	}
	return "unroutable"
}

func newTracedExchange(e *fsm.TracedExchange) tracedExchange {
	x := tracedExchange{Name: e.Name, Type: e.Type, RoutesAs: e.RoutesAs, Outcome: e.Outcome, Delays: e.Delays,
		AfterDelay: e.AfterDelay, Alternate: (*tracedAlternate)(e.Alternate), Bindings: []tracedBinding{},
		BindingCount: e.BindingCount, MatchedCount: e.MatchedCount}
	for _, b := range e.Bindings {
		item := tracedBinding{Destination: b.Destination, DestinationType: destinationType(b.Kind), RoutingKey: b.Key,
			Matched: b.Matched, Repeat: b.Repeat}
		if !b.ArgumentsOmitted {
			item.Arguments = fromTable(b.Arguments)
		}
		x.Bindings = append(x.Bindings, item)
	}
	return x
}
