package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/deliverat"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// Limits of one trace.
const (
	// maxTraceSteps bounds the time for which a trace holds the read lock. A step is one binding, one
	// header or condition examined, one key at an exchange, or one topic node for one word.
	maxTraceSteps = 250_000
	maxTraceKeys  = 100 // routing keys, including those in CC and BCC

	maxTracedExchanges     = 100
	maxTracedQueues        = 200
	maxTracedRepeats       = 200  // matching bindings that add no copy
	maxTracedUnmatched     = 200  // bindings that do not match
	maxTracedUnmatchedEach = 20   // of those, per exchange
	maxTracedArguments     = 1024 // bytes per binding
)

// tracer runs a router of its own and records what it matches. It only reads the state.
type tracer struct {
	router  router
	message *Publish
	now     int64
	realNow int64
	level   uint16
	result  Trace

	unique bool // the message is assumed not to be a duplicate

	reached            map[uint64]bool // queues and exchanges by number; true for those that are listed
	pending            []*exchange     // the exchanges reached, in order; the first ones are listed
	afterDelay         bool
	steps              int
	repeats, unmatched int // bindings listed

	// The exchange that is being passed.
	current *TracedExchange
	matched []bool // by index in exchange.from; nil if the exchange is not listed
}

// newTracer does the work that needs no lock.
func newTracer(p *Publish) *tracer {
	t := &tracer{message: p, reached: map[uint64]bool{}}
	r := &t.router
	r.trace, r.matcher = t, route.NewReadOnly[*binding](t)
	r.reset(p.RoutingKey, p.Properties)
	r.delay = delayOf(p.Properties)
	r.matcher.ParseHeaders(p.Properties)
	return t
}

func (t *tracer) run(s *state, now int64) Result {
	t.now, t.realNow, t.level = now, now+s.realTime.Offset(now), s.featureLevel
	e, r := s.checkPublish(t.message, 0)
	switch {
	case r.Code == AccessRefused:
		t.stopAt(s.vhosts[t.message.Vhost].exchanges[t.message.Exchange], TraceInternal)
	case r.Code != OK:
		return r
	case s.cancels(t.message.Properties):
		t.stopAt(e, TraceCancel)
	case !t.unique && e.publishWindow().Has(t.message.Properties, now):
		t.stopAt(e, TraceDuplicate)
		t.result.Deduplicated++
	default:
		t.route(e, fromPublisher)
		if s.featureLevel < feature.ScheduledJobs {
			t.delayUntilHeader(s.featureLevel)
		} else if t.afterDelay && s.routesDelayed(e) {
			t.scheduleAll()
		}
	}
	t.result.ExchangeCount = len(t.pending)
	t.result.Truncated = t.result.Truncated || t.result.Incomplete || len(t.pending) > len(t.result.Exchanges)
	return Result{}
}

// delayUntilHeader moves the whole route behind a delay, if deliver-at-header causes one.
func (t *tracer) delayUntilHeader(level uint16) {
	header, r := deliverAtHeader(t.router.queues), &t.result
	if header == "" || r.Delay > 0 {
		return
	}
	r.Delay = deliverat.Delay(t.message.Properties, header, t.realNow, level)
	for i := range r.Exchanges {
		r.Exchanges[i].Delays, r.Exchanges[i].AfterDelay = r.Delay > 0 && i == 0, r.Delay > 0 && i > 0
	}
	for i := range r.Queues {
		r.Queues[i].AfterDelay = r.Delay > 0
	}
}

// scheduleAll moves a delay from the first exchange to the queues, as router.scheduleAll does.
func (t *tracer) scheduleAll() {
	if !allCanSchedule(t.router.queues) || slices.ContainsFunc(t.pending, func(e *exchange) bool { return e.kind == route.DelayedMessage }) {
		return
	}
	for i := range t.result.Exchanges {
		t.result.Exchanges[i].Delays, t.result.Exchanges[i].AfterDelay = false, false
	}
	if len(t.router.queues) == 0 {
		t.result.Delay = 0
	}
}

// stopAt records a message that the first exchange does not route.
func (t *tracer) stopAt(e *exchange, outcome TraceOutcome) {
	t.reachExchange(e)
	t.begin(0)
	t.current.Outcome = outcome
	t.listUnmatched(e)
}

// route passes every exchange that the message reaches now, and then resumes at those that delay it.
func (t *tracer) route(first *exchange, from origin) {
	t.reachExchange(first)
	var delaying []int
	next := 0
	for ; next < len(t.pending); next++ {
		if t.pass(next, from) {
			delaying = append(delaying, next)
		}
	}
	if len(delaying) == 0 {
		return
	}
	t.result.Delay, t.router.delay, t.afterDelay = t.router.delay, 0, true
	for _, i := range delaying {
		t.pass(i, fromDelay)
	}
	for ; next < len(t.pending); next++ {
		t.pass(next, fromDelay)
	}
}

// begin makes the exchange at index i of pending the current one.
func (t *tracer) begin(i int) {
	if i < len(t.result.Exchanges) {
		t.current, t.matched = &t.result.Exchanges[i], make([]bool, len(t.pending[i].from))
	} else {
		t.current, t.matched = new(TracedExchange), nil
	}
}

// pass routes the message through the exchange at index i of pending, unless that delays it.
func (t *tracer) pass(i int, from origin) (delayed bool) {
	e, r := t.pending[i], &t.router
	if !t.Spend(len(r.keys)) || e.hashing != nil && !t.Spend(len(e.from)) {
		return false
	}
	t.begin(i)
	r.delays, r.duplicate = r.delays[:0], r.duplicate[:0]
	if t.unique {
		from = fromMove // the origin that exchanges do not deduplicate
	}
	diverted := r.pass(e, t.message.Properties, from, t.now)
	switch x := t.current; {
	case t.result.Incomplete:
		return false
	case len(r.delays) > 0:
		x.Delays = true
		return true
	case len(r.duplicate) > 0:
		x.Outcome = TraceDuplicate
		t.result.Deduplicated++
	case x.MatchedCount > 0:
		x.Outcome = TraceMatched
	default:
		x.Outcome = TraceUnmatched
	}
	t.listUnmatched(e)
	if alternate := e.vhost.exchanges[e.alternate]; diverted && alternate != nil {
		_, repeat := t.reachExchange(alternate)
		if a := t.current.Alternate; a != nil {
			a.Taken, a.Repeat = true, repeat
		}
	}
	return false
}

// Spend counts steps and reports whether the trace may take them.
func (t *tracer) Spend(steps int) bool {
	t.steps += steps
	t.result.Incomplete = t.steps > maxTraceSteps
	return !t.result.Incomplete
}

// take records bindings of the current exchange that match.
func (t *tracer) take(list bindingList) {
	for _, b := range list {
		if !t.Spend(1) {
			return
		}
		if t.matched != nil {
			t.matched[b.at[route.InSource]] = true
		}
		t.follow(b)
	}
}

// takeByName records the implicit binding of the default exchange e to q.
func (t *tracer) takeByName(e *exchange, q *queue) {
	t.current.BindingCount++
	t.follow(&binding{source: e, queue: q, key: q.name})
}

// follow reaches the destination of b. It lists every binding that first leads to a listed
// destination, so that the lists form a connected graph.
func (t *tracer) follow(b *binding) {
	t.current.MatchedCount++
	var listed, repeat bool
	if b.queue != nil {
		listed, repeat = t.reachQueue(b.queue)
	} else {
		listed, repeat = t.reachExchange(b.exchange)
	}
	if !listed || t.matched == nil || repeat && t.repeats == maxTracedRepeats {
		t.result.Truncated = true
		return
	}
	if repeat {
		t.repeats++
	}
	t.list(TracedBinding{BindingInfo: b.info(), Matched: true, Repeat: repeat})
}

func (t *tracer) listUnmatched(e *exchange) {
	capacity := min(maxTracedUnmatchedEach, maxTracedUnmatched-t.unmatched)
	for i, matched := range t.matched {
		if matched {
			continue
		}
		if capacity == 0 {
			t.result.Truncated = true
			return
		}
		capacity--
		t.unmatched++
		t.list(TracedBinding{BindingInfo: e.from[i].info()})
	}
}

func (t *tracer) list(b TracedBinding) {
	if len(b.Arguments) > maxTracedArguments {
		b.Arguments, b.ArgumentsOmitted = nil, true
	}
	t.current.Bindings = append(t.current.Bindings, b)
}

func (t *tracer) reachQueue(q *queue) (listed, repeat bool) {
	if listed, repeat = t.reached[q.number]; repeat {
		return listed, true
	}
	t.router.queues = append(t.router.queues, q)
	outcome, count := TraceEnqueued, &t.result.Enqueued
	var early int64
	if header := q.rules.DeliverAtHeader; header != "" && t.level >= feature.ScheduledJobs && !t.afterDelay {
		early = deliverat.Delay(t.message.Properties, header, t.realNow, t.level)
	}
	switch {
	case early > 0: // the queue's rules apply only when it is due
		t.result.Delay = max(t.result.Delay, early)
	case !t.unique && q.window.Has(t.message.Properties, t.now):
		outcome, count = TraceDuplicate, &t.result.Duplicates
	case !q.hasCapacity(1, 1):
		outcome, count = TraceFull, &t.result.Full
	}
	*count++
	if listed = len(t.result.Queues) < maxTracedQueues; listed {
		t.result.Queues = append(t.result.Queues, TracedQueue{q.name, outcome, t.afterDelay || early > 0})
	}
	t.reached[q.number] = listed
	return listed, false
}

func (t *tracer) reachExchange(e *exchange) (listed, repeat bool) {
	if listed, repeat = t.reached[e.number]; repeat {
		return listed, true
	}
	if t.pending == nil {
		t.result.Exchanges = make([]TracedExchange, 0, maxTracedExchanges) // current points into it
	}
	t.pending = append(t.pending, e)
	if listed = len(t.pending) <= maxTracedExchanges; listed {
		t.result.Exchanges = append(t.result.Exchanges, TracedExchange{Name: e.name, Type: e.kind, RoutesAs: e.routes,
			Outcome: TraceStopped, AfterDelay: t.afterDelay, Alternate: e.tracedAlternate(), BindingCount: len(e.from)})
	}
	t.reached[e.number] = listed
	return listed, false
}

// tracedAlternate returns nil if e has no alternate exchange.
func (e *exchange) tracedAlternate() *TracedAlternate {
	if e.alternate == "" {
		return nil
	}
	a := &TracedAlternate{Name: e.alternate, Exists: e.vhost.exchanges[e.alternate] != nil}
	if arguments, _ := table.Parse(e.arguments, nil); table.Find(arguments, "alternate-exchange") == nil {
		info := e.info()
		a.Policy = cmp.Or(info.Policy, info.OperatorPolicy)
	}
	return a
}
