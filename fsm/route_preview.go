package fsm

import (
	"cmp"
	"slices"
	"strings"
)

// TraceOutcome is what an exchange or a queue would do with a message.
type TraceOutcome string

// The outcomes. A queue has one of the last three.
const (
	TraceMatched   TraceOutcome = "matched"   // at least one binding matches
	TraceUnmatched TraceOutcome = "unmatched" // no binding matches
	TraceInternal  TraceOutcome = "internal"  // the exchange refuses publishers
	TraceStopped   TraceOutcome = "stopped"   // the trace reached its work limit at this exchange
	TraceCancel    TraceOutcome = "cancel"    // the message cancels a delayed one, and is not routed
	TraceDuplicate TraceOutcome = "duplicate" // deduplication drops the message
	TraceEnqueued  TraceOutcome = "enqueued"
	TraceFull      TraceOutcome = "full" // a length limit refuses the message
)

// Trace describes where a publish would go. Its lists are bounded, and its counts include what the
// lists leave out.
type Trace struct {
	Keys      []string         // the routing key and the keys in the CC and BCC headers
	Delay     int64            // in ms; 0 unless an exchange delays the message or a queue schedules it
	Exchanges []TracedExchange // breadth first, starting with the exchange published to
	Queues    []TracedQueue    // sorted by name

	ExchangeCount              int
	Enqueued, Duplicates, Full int // the number of queues with each outcome
	Deduplicated               int // the number of exchanges that drop the message as a duplicate

	Truncated  bool // a list leaves out an exchange, a queue or a binding
	Incomplete bool // the trace reached its work limit, so the counts are lower bounds
}

// TracedExchange is an exchange that the message reaches.
type TracedExchange struct {
	Name, Type string
	RoutesAs   string // differs from Type for a delayed exchange
	Outcome    TraceOutcome
	Delays     bool // the exchange holds the message for Trace.Delay before it routes it
	AfterDelay bool // the message gets here only after a delay
	Alternate  *TracedAlternate
	// Bindings lists some of the exchange's bindings, matching ones first. Those of the default
	// exchange count only if they match.
	Bindings                   []TracedBinding
	BindingCount, MatchedCount int
}

// TracedAlternate is the alternate exchange of a TracedExchange.
type TracedAlternate struct {
	Name   string
	Policy string // the policy that sets it; empty if an argument does
	Exists bool
	Taken  bool
	Repeat bool // see TracedBinding
}

// TracedBinding is a binding of a TracedExchange. Callers must not modify its arguments.
type TracedBinding struct {
	BindingInfo
	Matched bool
	// Repeat is set if the binding matches and the message has already reached its destination, on
	// another path or in a cycle. The binding then adds no copy.
	Repeat           bool
	ArgumentsOmitted bool // the arguments are too large to list
}

// TracedQueue is a queue that the message reaches.
type TracedQueue struct {
	Name       string
	Outcome    TraceOutcome
	AfterDelay bool // the message gets here only after a delay
}

// Trace returns where p would go if it were published at time now, in Unix ms, with a body of one
// byte. The route after a delay is the one that the current state gives. Trace changes nothing, and
// does a bounded amount of work under the read lock.
func (m *Machine) Trace(p *Publish, now int64) (Trace, Result) {
	return m.trace(p, now, false)
}

// TraceUnique is like Trace, but assumes that p is not a duplicate. It therefore reveals nothing
// about the headers of earlier messages.
func (m *Machine) TraceUnique(p *Publish, now int64) (Trace, Result) { return m.trace(p, now, true) }

func (m *Machine) trace(p *Publish, now int64, unique bool) (Trace, Result) {
	t := newTracer(p)
	if n := len(t.router.keys); n > maxTraceKeys {
		return Trace{}, refuse(PreconditionFailed,
			"the message has %d routing keys with CC and BCC, but a trace takes at most %d", n, maxTraceKeys)
	}
	t.result.Keys = slices.Clone(t.router.keys)
	t.unique = unique
	m.mu.RLock()
	r := t.run(stateOf(m), max(now, stateOf(m).clock))
	m.mu.RUnlock()
	t.result.sort()
	return t.result, r
}

func (t *Trace) sort() {
	slices.SortFunc(t.Queues, func(a, b TracedQueue) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range t.Exchanges {
		slices.SortFunc(e.Bindings, func(a, b TracedBinding) int {
			switch {
			case a.Matched == b.Matched:
				return cmp.Or(strings.Compare(a.Destination, b.Destination), cmp.Compare(a.Kind, b.Kind),
					strings.Compare(a.Key, b.Key), slices.Compare(a.Arguments, b.Arguments))
			case a.Matched:
				return -1
			}
			return 1
		})
	}
}
