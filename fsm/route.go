package fsm

import "github.com/warrenmq/warren/fsm/internal/table"

// The exchange types.
const (
	direct         = "direct"
	fanout         = "fanout"
	topic          = "topic"
	headers        = "headers"
	delayedMessage = "x-delayed-message" // routes like the type named by x-delayed-type
	consistentHash = "x-consistent-hash" // routes to one destination; binding keys are weights
	modulusHash    = "x-modulus-hash"    // routes to one destination; binding keys are ignored
)

// levelPluginExchanges is the level from which the exchange types of RabbitMQ's plugins, other than
// x-delayed-message, can be declared.
const levelPluginExchanges = 3

// router holds the scratch space for routing one message. It is reused for the next message.
type router struct {
	round       uint64 // incremented per message; stamped on the queues, exchanges and topic nodes visited
	key         [1]string
	keys        []string // the routing key plus any CC and BCC keys
	queues      []*queue
	exchanges   []*exchange // work list of exchanges to visit
	step        uint64      // incremented per word of the routing key in topic matching
	nodes, next []*topicNode
	headers     []table.Field
	parsed      bool
}

// route returns the queues that a message reaches, without duplicates. Each exchange on the path is
// matched against the routing key and the keys in the CC and BCC headers.
//
// The order of the result differs between nodes, because it depends on the history of the bindings,
// which snapshots do not preserve. No effect or result of a command may depend on it.
func (r *router) route(e *exchange, key string, properties []byte) []*queue {
	r.round++
	r.key[0] = key
	r.keys = r.key[:]
	if table.MayHaveCC(properties) {
		r.keys = table.AppendCC([]string{key}, properties)
	}
	r.queues, r.exchanges, r.parsed = r.queues[:0], r.exchanges[:0], false
	r.visit(e)
	for i := 0; i < len(r.exchanges); i++ {
		e := r.exchanges[i]
		if !r.follow(e, properties) && e.alternate != "" {
			r.visit(e.vhost.exchanges[e.alternate])
		}
	}
	return r.queues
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
	for _, b := range list {
		r.takeOne(b)
	}
	return len(list) > 0
}

func (r *router) takeOne(b *binding) {
	if b.queue != nil {
		r.reach(b.queue)
	} else {
		r.visit(b.exchange)
	}
}

// follow matches the message against the bindings of e and reports whether any matched.
func (r *router) follow(e *exchange, properties []byte) (found bool) {
	switch {
	case e.name == "":
		for _, key := range r.keys {
			if q := e.vhost.queues[key]; q != nil {
				r.reach(q)
				found = true
			}
		}
	case e.routes == direct:
		for _, key := range r.keys {
			if list := e.direct[key]; list != nil {
				found = r.take(*list) || found
			}
		}
	case e.routes == fanout:
		found = r.take(e.from)
	case e.routes == topic && e.topic != nil:
		for _, key := range r.keys {
			for _, n := range r.match(e.topic, key) {
				if n.taken != r.round {
					n.taken = r.round
					found = r.take(n.bindings) || found
				}
			}
		}
	case e.hashing != nil:
		if b := e.hashing.choose(r.key[0], properties); b != nil {
			r.takeOne(b)
			found = true
		}
	case e.routes == headers:
		if !r.parsed {
			r.headers, r.parsed = sortHeaders(table.Headers(properties, r.headers[:0])), true
		}
		for _, b := range e.from {
			if b.criteria.match(r.headers) {
				r.takeOne(b)
				found = true
			}
		}
	}
	return found
}
