package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// router holds the scratch space for routing one message. It is reused for the next message.
type router struct {
	round     uint64 // incremented per message; stamped on the queues and exchanges visited
	place     uint64 // hash of the message's place in the log, by which x-random exchanges choose
	key       [1]string
	keys      []string // the routing key plus any CC and BCC keys
	queues    []*queue
	exchanges []*exchange // work list of exchanges to visit

	matcher   route.Matcher[*binding]
	positions []int // see matchHeaders

	// What the last message met besides queues. See state.route.
	delay     int64       // the message's delay in ms; 0 if no exchange may delay it
	deliverAt string      // the header that gave the delay; "" for x-delay
	delays    []*exchange // exchanges that delay it, in order of number
	routesNow bool        // only x-delayed-message exchanges may delay it
	passed    []*exchange // x-message-deduplication exchanges that have not seen it
	duplicate []*exchange // x-message-deduplication exchanges that have

	scheduled  []scheduledCopy // queues for which it is early, in order of number; not among queues
	alreadyDue bool            // a queue with deliver-at-header gets it at once
	pastDue    bool            // it has a due time or an x-delay, and a queue gets it at once

	cancels    bool       // it is a cancellation, which reaches nothing
	identified bool       // a publisher has given it an ID, and it is delayed or scheduled
	id         delayid.ID // valid if identified, like origin
	origin     delayid.Origin

	hasDeliverAt bool     // queues includes one with deliver-at-header
	hasMQTT      bool     // queues includes one of MQTT
	unselected   int      // queues that selectMQTTQueues has removed
	topics       []string // of keys, once matchSubscriptions needs them; "" for an invalid one

	estimating bool    // no message is a duplicate, because earlier ones may evict its value
	trace      *tracer // if set, receives the matches in place of queues and exchanges
}

// origin is the reason why a message is routed.
type origin uint8

const (
	fromPublisher origin = iota
	fromDeadLetter
	fromMove  // exchanges do not deduplicate the message
	fromDelay // the message is not delayed again
)

// route returns the queues that a message reaches now, without duplicates. Each exchange on the
// path is matched against the routing key and the keys in the CC and BCC headers. e may be nil.
//
// Routing changes no replicated state. A caller that goes on to store the message must also call
// delayRouted, scheduleRouted and recordRouted, before it routes another one.
//
// The order of the result differs between nodes, because it depends on the history of the bindings,
// which snapshots do not preserve. No effect or result of a command may depend on it.
func (s *state) route(e *exchange, key string, properties []byte, from origin) []*queue {
	r := &s.router
	r.reset(key, properties)
	// Unlike a count of messages, the place is the same when limits are checked and when the message
	// is stored.
	r.place = digest.Mix(digest.Mix(0, s.index), uint64(s.entry.command)<<32|uint64(s.entry.part))
	if r.estimating { // the place is not known yet
		r.place = digest.Mix(0, r.round)
	}
	r.visit(e)
	mentioned := from != fromDelay && mentionsDelay(properties)
	if r.cancels = mentioned && from == fromPublisher && s.cancels(properties); r.cancels {
		return r.queues
	}
	if mentioned && (from == fromPublisher || e != nil && e.vhost.settings.DelayByExchange) {
		r.delay = delayOf(properties)
		r.routesNow = r.delay > 0 && from == fromPublisher && s.routesDelayed(e)
	}
	for i := 0; i < len(r.exchanges) && !r.matcher.Exhausted(); i++ {
		e := r.exchanges[i]
		e.traffic.reached = r.reached()
		if r.pass(e, properties, from, s.clock) {
			r.visit(e.vhost.exchanges[e.alternate])
		}
	}
	if r.hasMQTT {
		s.selectMQTTQueues(properties)
	}
	if len(r.delays) > 1 {
		slices.SortFunc(r.delays, func(a, b *exchange) int { return cmp.Compare(a.number, b.number) })
	}
	if from != fromPublisher || r.estimating { // an estimate assumes that the time in a header has passed
		return r.queues
	}
	if s.featureLevel < feature.ScheduledJobs {
		if header := deliverAtHeader(r.queues); header != "" && len(r.delays) == 0 {
			r.delayUntilHeader(header, properties, s.realNow(), s.featureLevel)
		}
	} else if r.routesNow {
		r.scheduleAll()
	} else if r.hasDeliverAt {
		r.separateEarly(properties, s.realNow(), s.featureLevel)
	}
	if mentioned && r.delay == 0 && len(r.queues) > 0 && s.featureLevel >= feature.DueTimes && e.obeysDelayHeader() {
		r.pastDue = r.pastDue || isFreshWithoutDelay(properties)
	}
	if mentioned && len(r.delays)+len(r.scheduled) > 0 && s.featureLevel >= feature.WorkQueues {
		r.id, r.identified = delayid.Of(delayid.Header, key, properties)
		r.origin = 0
		if s.featureLevel >= feature.ScheduledJobs {
			r.origin = delayid.OriginOf(properties)
		}
	}
	return r.queues
}

// pass routes the message through one exchange at time now, in Unix ms. It reports whether the
// message must continue to the alternate exchange.
func (r *router) pass(e *exchange, properties []byte, from origin, now int64) (diverted bool) {
	found := false
	switch {
	case r.delay > 0 && e.obeysDelayHeader() && (!r.routesNow || e.kind == route.DelayedMessage):
		r.delays = append(r.delays, e)
		return false
	case e.routes != route.Deduplicating || from == fromMove || r.estimating:
		found = r.follow(e, properties, now)
	case e.window.Has(properties, now):
		r.duplicate = append(r.duplicate, e)
	default:
		r.passed = append(r.passed, e)
		found = r.follow(e, properties, now)
	}
	return !found && e.alternate != ""
}

// reset prepares the router for a new message.
func (r *router) reset(key string, properties []byte) {
	r.round++
	r.matcher.Reset()
	r.key[0] = key
	r.keys = r.key[:]
	if table.MayHaveCC(properties) {
		r.keys = table.AppendCC([]string{key}, properties)
	}
	r.queues, r.exchanges, r.hasMQTT, r.unselected = r.queues[:0], r.exchanges[:0], false, 0
	r.delay, r.delays, r.passed, r.duplicate = 0, r.delays[:0], r.passed[:0], r.duplicate[:0]
	r.deliverAt, r.identified, r.routesNow = "", false, false
	r.scheduled, r.alreadyDue, r.pastDue, r.hasDeliverAt = r.scheduled[:0], false, false, false
}

// older returns the queue that was created first. Callers use it to choose between queues in the
// same way on every node, regardless of routing order. a may be nil.
func older(a, b *queue) *queue {
	if a == nil || b.number < a.number {
		return b
	}
	return a
}

func (r *router) visit(e *exchange) {
	if e != nil && e.visited != r.round {
		e.visited = r.round
		r.exchanges = append(r.exchanges, e)
	}
}

func (r *router) reach(q *queue) {
	if q.visited != r.round {
		q.visited = r.round
		r.queues, r.hasMQTT = append(r.queues, q), r.hasMQTT || q.mqtt != nil
		r.hasDeliverAt = r.hasDeliverAt || q.rules.DeliverAtHeader != ""
	}
}

func (r *router) take(list bindingList) bool {
	if r.trace != nil {
		r.trace.take(list)
		return len(list) > 0
	}
	r.matcher.Steps += len(list)
	for _, b := range list {
		if b.queue != nil {
			r.reach(b.queue)
		} else {
			r.visit(b.exchange)
		}
	}
	return len(list) > 0
}

// follow matches the message against the bindings of e and reports whether any matched.
func (r *router) follow(e *exchange, properties []byte, now int64) (found bool) {
	r.matcher.Steps += len(r.keys)
	switch {
	case e.name == "":
		for _, key := range r.keys {
			q := e.vhost.queues[key]
			if q == nil {
				continue
			}
			if found = true; r.trace != nil {
				r.trace.takeByName(e, q)
			} else {
				r.reach(q)
			}
		}
	case e.routes == route.Direct:
		for _, key := range r.keys {
			if list := e.direct[key]; list != nil {
				found = r.take(*list) || found
			}
		}
	case e.routes == route.Fanout || e.routes == route.Deduplicating:
		found = r.take(e.from)
	case e.hops != nil:
		r.matcher.Steps += len(properties) / 4 // the size of the smallest field
		found = e.hops.Allows(properties) && r.take(e.from)
	case e.routes == route.Topic && e.topic != nil:
		for _, key := range r.keys {
			for _, n := range r.matcher.MatchTopic(e.topic, key) {
				if list := r.matcher.Take(n); list != nil {
					found = r.take(list) || found
				}
			}
		}
	case e.hashing != nil:
		r.matcher.Steps += len(e.from)
		salt := now
		if e.routes == route.Random { // the number makes the exchanges on one path independent
			salt ^= int64(digest.Mix(r.place, e.number))
		}
		if b := e.hashing.Choose(r.key[0], properties, salt); b != nil {
			found = r.take(bindingList{b})
		}
	case e.headers != nil:
		for _, at := range r.matchHeaders(e, properties) {
			found = r.take(e.from[at : at+1])
		}
	}
	return found
}

// matchHeaders returns the positions in e.from of the bindings that match the message's headers, in
// ascending order. The slice is valid until the next call.
func (r *router) matchHeaders(e *exchange, properties []byte) []int {
	r.matcher.ParseHeaders(properties)
	r.positions = r.positions[:0]
	r.matcher.MatchHeaders(e.headers, func(list bindingList) {
		for _, b := range list {
			r.positions = append(r.positions, b.at[route.InSource])
		}
	})
	slices.Sort(r.positions)
	return slices.Compact(r.positions)
}
