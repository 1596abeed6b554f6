package fsm

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Work is measured in queued copies of a message, each of which takes about a microsecond.
const (
	routeStepsPerCopy   = 16
	patternStepsPerCopy = 64
	policiesPerCopy     = 16 // that a change of policies passes over
	queueDeletionWork   = 5
	bindingDeletionWork = 2
	argumentWork        = 4      // sorting and indexing one argument of a binding
	minRouteWork        = 32_768 // that one message may always take
	// unknownRouteWork leaves a message for the next entry if this one may lead it to other exchanges.
	unknownRouteWork = minRouteWork + 1
	// copyOverhead is what a copy adds to the unwritten bytes besides its properties and body.
	copyOverhead = 160
)

// Cost is what applying a command is expected to take, beyond what its size implies.
type Cost struct {
	Work int64 // in queued copies of a message, or what takes as long
	// Copies and CopyBytes count the copies of its messages, except the first of each. CopyBytes
	// also counts what dead-lettering adds to that one, and the overhead of an AppendToStream's messages.
	Copies, CopyBytes int64
	// Refusal is not OK for a message or transaction that exceeds a limit on its work.
	Refusal Result
}

// Estimator predicts the costs of consecutive commands, by routing their messages. It changes no
// replicated state. From its first use it may hold the state's lock, so the caller must call Close
// soon, and no method of the Machine before that.
type Estimator struct {
	machine   *Machine
	maxCopies int64
	locked    bool
	// rerouted holds, for each vhost whose routes the commands so far may change, the further work
	// that this may cause for each routing key.
	rerouted map[uint64]int
}

// estimator has the methods of an Estimator that importers must not reach; see stateOf.
type estimator Estimator

// Estimator returns an Estimator that refuses transactions of more than maxCopies, unless that is 0.
func (m *Machine) Estimator(maxCopies int64) Estimator {
	return Estimator{machine: m, maxCopies: maxCopies}
}

func (e *estimator) state() *state {
	if !e.locked {
		e.machine.estimating.Lock()
		e.machine.mu.RLock()
		e.locked = true
	}
	return stateOf(e.machine)
}

// Close releases the lock. It reports whether the commands may change the costs of later ones.
func (e *Estimator) Close() (rerouted bool) {
	if e.locked {
		e.machine.mu.RUnlock()
		e.machine.estimating.Unlock()
		e.locked = false
	}
	return len(e.rerouted) > 0
}

// Unwritten returns the bytes of the copies that are not in a message file yet, in all vhosts and in
// one. It leaves out bodies above 4 MiB, which take turns.
func (e *Estimator) Unwritten(vhost uint64) (all, own uint64) {
	s := (*estimator)(e).state()
	if v := s.vhosts[vhost]; v != nil {
		own = v.usage.memory.Unwritten - v.usage.memory.Large
	}
	return s.memory.Unwritten - s.memory.Large, own
}

// Of returns the cost of the next command, which must be a pointer or a value as the broker submits
// it. Other commands cost nothing.
//
//go:noinline
func (e *Estimator) Of(c Command) Cost { return (*estimator)(e).estimate(c) }

func (e *estimator) estimate(c Command) (cost Cost) {
	switch c := c.(type) {
	case *Publish:
		e.addPublish(&cost, c)
	case *Transaction:
		e.addTransaction(&cost, c)
	case *PublishOrDefer:
		e.addTransaction(&cost, &c.Transaction)
	case *AppendToStream:
		cost.Work, cost.CopyBytes = int64(c.Messages), int64(c.Messages)*copyOverhead
	case *DeadLetter:
		if q := e.state().dying[c.Queue]; q != nil {
			reason, _ := q.messages.DeathReason(c.Sequence)
			d, p := newDeath(q, Reason(reason), c, e.state().realNow()), c.Message
			p.Exchange, p.RoutingKey, p.Properties = q.rules.DeadExchange, d.Key, d.Properties
			e.addRoute(&cost, q.vhost, &p, fromDeadLetter)
			cost.CopyBytes += int64(copyOverhead + max(len(d.Properties)-len(c.Message.Properties), 0))
		}
	case *Release:
		if q := e.state().queues[c.Queue]; q != nil && q.target != nil {
			cost.Work = 1
		} else if q != nil && q.isDelayQueue() {
			p := c.Message
			if x := q.delayingExchange(p.Exchange); x != nil {
				p.Exchange = x.name
			}
			e.addRoute(&cost, q.vhost, &p, fromDelay)
		}
	case *Move:
		for i := range c.Messages {
			if m, q := &c.Messages[i], e.state().queues[c.Queue]; q != nil && m.To == 0 {
				e.addRoute(&cost, q.vhost, &m.Message, fromMove)
			}
		}
	case PublishEvent:
		e.addRoute(&cost, e.state().vhostNames[EventVhost],
			&Publish{Exchange: EventExchange, RoutingKey: c.RoutingKey, Properties: c.Properties}, fromPublisher)
		cost.Refusal = Result{} // an event cannot wait, and has a single short key
	case ConnectMQTT, SubscribeMQTT, UnsubscribeMQTT, ChangeSubscriptions, AdvanceMQTT, DeleteMQTTSession:
		e.addMQTT(&cost, c)
	case *Matched:
		cost = e.estimate(c.Command)
		if v := e.state().vhosts[c.Vhost]; c.Upto == 0 && v != nil && v.policies.Digest(e.state().featureLevel) == c.Policies {
			cost.Work = int64(v.policies.Len() / patternStepsPerCopy)
		}
	default:
		cost.Work = int64(e.topologyWork(c))
	}
	return cost
}

// addPublish returns the work of routing p as the state is now.
func (e *estimator) addPublish(cost *Cost, p *Publish) (work int64) {
	if p.Exchange == "" && !table.MayHaveCC(p.Properties) { // the common case needs no lock
		cost.Work++
		return 1
	}
	return e.addRoute(cost, e.state().vhosts[p.Vhost], p, fromPublisher)
}

// withinLimit calls route, which routes at most one message of v, and ends the routing with a refusal
// at v's limit. Apply must not use it, because the number of steps differs between nodes.
func (r *router) withinLimit(v *vhost, route func()) (refusal Result) {
	r.matcher.Steps = 0
	if limit := v.limits.value(limitTransactionCopies); limit >= 0 {
		r.matcher.MaxSteps = int(min(max(limit, minRouteWork), math.MaxInt32/routeStepsPerCopy)) * routeStepsPerCopy
	}
	route()
	if r.matcher.Exhausted() {
		refusal = refuse(PreconditionFailed, "routing the message takes longer than max-transaction-copies of "+
			"vhost '%s' allows; use fewer CC and BCC keys, or fewer bindings", v.name)
	}
	r.matcher.MaxSteps = 0
	return refusal
}

func (e *estimator) addRoute(cost *Cost, v *vhost, p *Publish, from origin) (work int64) {
	if v == nil {
		return 0
	}
	s, first := e.state(), v.exchanges[p.Exchange]
	s.router.estimating = true
	if r := s.router.withinLimit(v, func() { s.route(first, p.RoutingKey, p.Properties, from) }); r.Code != OK {
		cost.Refusal = r
	}
	s.router.estimating = false
	copies := int64(len(s.router.queues) + len(s.router.delays))
	work = max(copies, int64(s.router.matcher.Steps/routeStepsPerCopy))
	cost.Work += work
	if more, ok := e.rerouted[v.number]; ok {
		mayDivert := first == nil
		for _, x := range s.router.exchanges {
			mayDivert = mayDivert || x.alternate != ""
		}
		if mayDivert {
			more += unknownRouteWork
		}
		cost.Work += int64(more) * int64(len(s.router.keys))
	}
	if copies > 1 {
		size := int64(copyOverhead + len(p.Properties))
		if len(p.Body) < msgstore.MinLoggedBody || !e.machine.bodies.InLog() {
			size += int64(len(p.Body))
		}
		if total, ok := s.uploads.Declared(p); ok {
			size += int64(total)
		}
		cost.Copies += copies - 1
		cost.CopyBytes += (copies - 1) * size
	}
	return work
}

// addTransaction stops at a limit. A single publish is refused only if it would be outside a
// transaction.
func (e *estimator) addTransaction(cost *Cost, c *Transaction) {
	var publishes, work int64
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		work += e.addPublish(cost, p)
		publishes++
		switch v := e.state().vhosts[p.Vhost]; {
		case publishes == 1 || v == nil:
			continue
		case !v.limits.allows(limitTransactionCopies, uint64(work)):
			cost.Refusal = refuse(PreconditionFailed, "the transaction exceeds max-transaction-copies (%d) of vhost '%s' "+
				"at its message %d; commit more often", v.limits.value(limitTransactionCopies), v.name, publishes)
			return
		case e.maxCopies > 0 && cost.Copies+publishes > e.maxCopies:
			cost.Refusal = refuse(PreconditionFailed, "the transaction exceeds the %d queued copies that the memory budget "+
				"allows at its message %d; commit more often or raise --memory", e.maxCopies, publishes)
			return
		}
	}
}

// topologyWork returns the work of a command that routes no message, and notes its effect on routes.
func (e *estimator) topologyWork(c Command) (work int) {
	switch c := c.(type) {
	case PutQueue:
		if v := e.state().vhosts[c.Vhost]; v != nil {
			return v.policies.Steps(c.Name) / patternStepsPerCopy
		}
	case PutExchange:
		if v := e.reroute(c.Vhost, 0); v != nil {
			return v.policies.Steps(c.Name) / patternStepsPerCopy
		}
	case PutBinding:
		if v := e.reroute(c.Vhost, 1); v != nil && c.Kind == ToExchange {
			e.reroute(c.Vhost, unknownRouteWork)
		}
		return table.Count(c.Arguments) * argumentWork
	case DeleteBinding:
		e.reroute(c.Vhost, 0)
		return table.Count(c.Arguments) * argumentWork
	case PutPermission: // compiling a byte of a pattern takes about as long as a copy
		return len(c.Configure) + len(c.Write) + len(c.Read)
	case *PutPermission:
		return e.topologyWork(*c)
	case *PutTopicPermission:
		return e.topologyWork(*c)
	case PutTopicPermission:
		return len(c.Write) + len(c.Read)
	case PutPolicy:
		return e.policyWork(c.Vhost) + len(c.Pattern)
	case PutPolicies:
		for _, p := range c.Policies {
			work += len(p.Pattern)
		}
		return e.policyWork(c.Vhost) + work
	case DeletePolicy:
		return e.policyWork(c.Vhost)
	case DeleteExchange:
		if v := e.reroute(c.Vhost, 0); v != nil && v.exchanges[c.Name] != nil {
			return (len(v.exchanges[c.Name].from) + len(v.exchanges[c.Name].into)) * bindingDeletionWork
		}
	case DeleteQueue:
		return e.deletionWork(e.state().queues[c.Number])
	case Previewed:
		return e.topologyWork(c.Command)
	case DeleteUnused:
		return e.deletionWork(e.state().queues[c.Queue])
	case ConsumerPresence:
		if q := e.state().queues[c.Queue]; q != nil && q.autoDelete && !c.Present {
			return e.deletionWork(q)
		}
	case ClientGone:
		for _, q := range e.state().drop.owned[c.Session] {
			work += e.deletionWork(q)
		}
	}
	return work
}

func (e *estimator) policyWork(vhost uint64) int {
	v := e.state().vhosts[vhost]
	if v == nil {
		return 0
	}
	e.reroute(vhost, unknownRouteWork) // a policy can set an alternate exchange
	return len(v.queues) + len(v.exchanges) + v.policies.Len()/policiesPerCopy
}

func (e *estimator) deletionWork(q *queue) int {
	if q == nil {
		return 0
	}
	e.reroute(q.vhost.number, 0)
	return queueDeletionWork + len(q.into)*bindingDeletionWork
}

// reroute notes that the routes of a vhost change, and returns it, or nil if it does not exist.
func (e *estimator) reroute(number uint64, moreWork int) *vhost {
	if e.rerouted == nil {
		e.rerouted = map[uint64]int{}
	}
	e.rerouted[number] += moreWork
	return e.state().vhosts[number]
}
