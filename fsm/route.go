package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// The exchange types.
const (
	direct         = "direct"
	fanout         = "fanout"
	topic          = "topic"
	headers        = "headers"
	delayedMessage = "x-delayed-message"       // routes like the type named by x-delayed-type
	consistentHash = "x-consistent-hash"       // routes to one destination; binding keys are weights
	modulusHash    = "x-modulus-hash"          // routes to one destination; binding keys are ignored
	deduplicating  = "x-message-deduplication" // routes like fanout, except duplicates
)

// levelPluginExchanges is the level from which the exchange types of RabbitMQ's plugins, other than
// x-delayed-message, can be declared.
const levelPluginExchanges = 3

// router holds the scratch space for routing one message. It is reused for the next message.
type router struct {
	round     uint64 // incremented per message; stamped on the queues, exchanges and topic nodes visited
	key       [1]string
	keys      []string // the routing key plus any CC and BCC keys
	queues    []*queue
	exchanges []*exchange // work list of exchanges to visit

	// Matching of topics.
	step        uint64       // incremented per word of the routing key
	firstStep   uint64       // step before the key's first word
	nodes, next []*topicNode // the nodes that match before and after the current word
	accepted    []*topicNode // the nodes that match whatever words follow

	// Matching of headers.
	headers   conditions // of the message, if parsed is set
	parsed    bool
	value     []byte         // the value being parsed
	branches  []*headersNode // work list of nodes to visit
	positions []int          // of the matching bindings

	// What the last message met besides queues. See state.route.
	delay     int64       // the message's delay in ms; 0 if no exchange may delay it
	delays    []*exchange // exchanges that delay it, in order of number
	passed    []*exchange // x-message-deduplication exchanges that have not seen it
	duplicate []*exchange // x-message-deduplication exchanges that have

	// These are set only in the router of a trace, which must not write to the state.
	trace  *tracer            // receives the matches in place of queues and exchanges
	stamps map[*uint64]uint64 // see mark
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
// path is matched against the routing key and the keys in the CC and BCC headers.
//
// Routing changes no replicated state. A caller that goes on to store the message must also call
// delayRouted and recordRouted, before it routes another one.
//
// The order of the result differs between nodes, because it depends on the history of the bindings,
// which snapshots do not preserve. No effect or result of a command may depend on it.
func (s *state) route(e *exchange, key string, properties []byte, from origin) []*queue {
	r := &s.router
	r.reset(key, properties)
	if from == fromPublisher || e.vhost.settings.DelayByExchange && from != fromDelay {
		r.delay = delayOf(properties)
	}
	r.visit(e)
	for i := 0; i < len(r.exchanges); i++ {
		e := r.exchanges[i]
		e.traffic.reached = r.reached()
		if r.pass(e, properties, from, s.clock) {
			r.visit(e.vhost.exchanges[e.alternate])
		}
	}
	if len(r.delays) > 1 {
		slices.SortFunc(r.delays, func(a, b *exchange) int { return cmp.Compare(a.number, b.number) })
	}
	return r.queues
}

// pass routes the message through one exchange at time now, in Unix ms. It reports whether the
// message must continue to the alternate exchange.
func (r *router) pass(e *exchange, properties []byte, from origin, now int64) (diverted bool) {
	found := false
	switch {
	case r.delay > 0 && (!e.vhost.settings.DelayByExchange || e.kind == delayedMessage):
		r.delays = append(r.delays, e)
		return false
	case e.routes != deduplicating || from == fromMove:
		found = r.follow(e, properties)
	case e.window.has(properties, now):
		r.duplicate = append(r.duplicate, e)
	default:
		r.passed = append(r.passed, e)
		found = r.follow(e, properties)
	}
	return !found && e.alternate != ""
}

// mark sets a topic node's stamp to value and reports whether that changed it. A trace holds only
// the read lock, so it keeps its stamps in a map.
func (r *router) mark(stamp *uint64, value uint64) (changed bool) {
	if r.stamps == nil {
		changed, *stamp = *stamp != value, value
	} else {
		changed, r.stamps[stamp] = r.stamps[stamp] != value, value
	}
	return changed
}

// spend counts steps of matching and reports whether it may go on. Only a trace has a limit.
func (r *router) spend(steps int) bool { return r.trace == nil || r.trace.spend(steps) }

// reset prepares the router for a new message.
func (r *router) reset(key string, properties []byte) {
	r.round++
	r.key[0] = key
	r.keys = r.key[:]
	if table.MayHaveCC(properties) {
		r.keys = table.AppendCC([]string{key}, properties)
	}
	r.queues, r.exchanges, r.parsed = r.queues[:0], r.exchanges[:0], false
	r.delay, r.delays, r.passed, r.duplicate = 0, r.delays[:0], r.passed[:0], r.duplicate[:0]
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
		r.queues = append(r.queues, q)
	}
}

func (r *router) take(list bindingList) bool {
	if r.trace != nil {
		r.trace.take(list)
		return len(list) > 0
	}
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
func (r *router) follow(e *exchange, properties []byte) (found bool) {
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
	case e.routes == direct:
		for _, key := range r.keys {
			if list := e.direct[key]; list != nil {
				found = r.take(*list) || found
			}
		}
	case e.routes == fanout || e.routes == deduplicating:
		found = r.take(e.from)
	case e.routes == topic && e.topic != nil:
		for _, key := range r.keys {
			for _, n := range r.match(e.topic, key) {
				if len(n.bindings) > 0 && r.mark(&n.taken, r.round) {
					found = r.take(n.bindings) || found
				}
			}
		}
	case e.hashing != nil:
		if b := e.hashing.choose(r.key[0], properties); b != nil {
			found = r.take(bindingList{b})
		}
	case e.headers != nil:
		r.parseHeaders(properties)
		for _, at := range r.matchHeaders(e.headers) {
			found = r.take(e.from[at : at+1])
		}
	}
	return found
}
