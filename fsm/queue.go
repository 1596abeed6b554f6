package fsm

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// insertQueue adds q, including any messages it has, to the state and computes its derived fields.
func (s *state) insertQueue(q *queue) {
	if q.isTrashHolder() {
		s.insertTrashHolder(q, s.byNumber.PushBack(q))
		return
	}
	fields, _ := table.Parse(q.arguments, nil)
	types := arguments.DeclaredTypes(fields)
	if q.alwaysPersistent = types == arguments.Quorum || types == arguments.Stream; types == arguments.Stream {
		s.initStream(q)
	}
	q.forQoS0 = q.mqtt != nil && q.mqtt.Parent != 0
	q.policies = q.vhost.policies.Initial(q.number, q.policyTarget())
	s.setRules(q)
	if q.isDelayQueue() {
		s.initDelayQueue(q)
	}
	if q.messages.DyingLen() > 0 {
		s.dying[q.number] = q
	}
	if q.forQoS0 {
		q.messages.TrackBytes(&q.vhost.usage.qos0)
	} else {
		q.messages.TrackBytes(&q.vhost.usage.messages)
	}
	s.chargeQueue(q, 1)
	q.inAll = s.byNumber.PushBack(q)
	if !q.draining {
		s.registerQueue(q)
	}
	q.fixed = q.fixedDigest()
	s.updateTotals(q)
}

// registerQueue adds q to the indexes through which commands find it.
func (s *state) registerQueue(q *queue) {
	if !q.isDelayQueue() {
		q.vhost.queues[q.name] = q
		q.vhost.catalog.addQueue(q)
		s.noteFederated(q.policies, &q.vhost.catalog.federation)
	}
	if q.forQoS0 {
		q.vhost.usage.qos0Queues++
	}
	s.queues[q.number] = q
	s.drop.addQueue(q, q.exclusive && s.records.has(q.owner))
}

// anyQueue looks up a queue by number, including deleted queues whose messages still await
// dead-lettering.
func (s *state) anyQueue(number uint64) *queue {
	if q := s.queues[number]; q != nil {
		return q
	}
	return s.dying[number]
}

// queueList holds queues in ascending order of number.
type queueList []*queue

// find returns the queue with a number, or nil.
func (l queueList) find(number uint64) *queue {
	if at, ok := slices.BinarySearchFunc(l, number, func(q *queue, n uint64) int { return cmp.Compare(q.number, n) }); ok {
		return l[at]
	}
	return nil
}

// checkPutQueue validates a declaration. It returns the vhost and the existing queue, if any, or a
// refusal.
func (s *state) checkPutQueue(c *PutQueue) (*vhost, *queue, Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, nil, command.NoVhost(c.Vhost)
	}
	if strings.HasPrefix(c.Name, "amq.") && !strings.HasPrefix(c.Name, "amq.gen-") {
		return v, nil, refuse(AccessRefused, "queue name '%s' contains reserved prefix 'amq.*'", c.Name)
	}
	if r := command.CheckNames(c.Arguments, c.Name); r.Code != OK {
		return v, nil, r
	}
	if c.Name == "" {
		return v, nil, refuse(PreconditionFailed, "a queue needs a name")
	}
	q := v.queues[c.Name]
	declaration := v.queueDeclaration(c, q, s.featureLevel)
	if q == nil {
		resolved, r := declaration.CheckNew()
		if r.Code != OK {
			return v, nil, r
		}
		return v, nil, v.checkQueueLimits(c.Name, resolved)
	}
	if q.exclusive != c.Exclusive || q.exclusive && q.owner != c.Owner {
		return v, q, locked(v, c.Name)
	}
	if !q.exclusive && q.durable != c.Durable {
		return v, q, arguments.Inequivalent("durable", "queue", c.Name, v.name, quoted(c.Durable), quoted(q.durable))
	}
	if q.autoDelete != c.AutoDelete {
		return v, q, arguments.Inequivalent("auto_delete", "queue", c.Name, v.name, quoted(c.AutoDelete), quoted(q.autoDelete))
	}
	return v, q, declaration.CheckEquivalent()
}

func (s *state) applyPutQueue(c *PutQueue) Result {
	v, q, r := s.checkPutQueue(c)
	if r.Code != OK {
		return r
	}
	s.churn.Declared++
	if q != nil {
		if q.rules.Expires > 0 && (!q.alwaysPersistent || s.featureLevel >= feature.DeclareRenews) {
			s.renewLease(q)
		}
		return Result{Queue: q.number, Messages: q.messages.Len()}
	}
	resolved, _ := v.queueDeclaration(c, nil, s.featureLevel).Resolve()
	q = &queue{number: s.nextNumber(), vhost: v, name: strings.Clone(c.Name), durable: c.Durable && !c.Exclusive,
		exclusive: c.Exclusive, autoDelete: c.AutoDelete, arguments: bytes.Clone(resolved), queueState: queueState{unusedSince: s.clock}}
	if c.Exclusive {
		q.owner = c.Owner
	}
	s.churn.Created++
	q.created = s.clock
	s.insertQueue(q)
	if q.stream != nil {
		s.continueStream(q)
	}
	s.events.recordQueue(EventQueueCreated, q)
	return Result{Queue: q.number, Created: true}
}

// deleteQueue removes a queue with its bindings and messages, normally in time proportional to the
// bindings. If messages still await dead-lettering, the queue remains as a draining queue,
// invisible to other commands, until the last of them is routed.
func (s *state) deleteQueue(q *queue, why removal.Reason) {
	s.steps.emptying(q, nil, true)
	s.unpair(q, why)
	if q.deferral != nil {
		s.deleteQueue(q.deferral, why)
	}
	if q.isDelayQueue() {
		s.forgetDelayQueue(q)
		s.counters.delayedDiscarded += q.messages.Len()
	} else {
		delete(q.vhost.queues, q.name)
		delete(q.vhost.discarding, q.number)
		q.vhost.catalog.removeQueue(q)
		s.noteFederated(q.policies, &q.vhost.catalog.federation)
		s.churn.Deleted++
		s.counters.discarded += q.messages.Len()
	}
	delete(s.queues, q.number)
	s.discardScheduled(q, why)
	s.drop.removeQueue(q)
	s.deleteBindingsInto(q)
	s.events.recordQueue(EventQueueDeleted, q)
	s.entry.deleted = append(s.entry.deleted, q.number)
	if _, trashed := s.trashOrigin(q, why); trashed || q.messages.DyingLen() > 0 {
		s.removeExcept(q, nil, why)
	}
	if q.messages.DyingLen() == 0 {
		s.removeQueue(q, why)
		return
	}
	q.draining = true
	s.setRules(q)
	s.touch(q)
	s.noteDying(q) // the dead letters that have waited can now leave
}

// removeQueue releases the remaining state of a deleted queue.
func (s *state) removeQueue(q *queue, why removal.Reason) {
	q.gone = true
	s.counters.deadUnrouted += q.messages.DyingLen()
	delete(s.expiring, q.number)
	delete(s.timed, q.number)
	delete(s.abandoned, q.number)
	delete(s.dying, q.number)
	delete(s.refusing, q.number)
	delete(s.overfull, q.number)
	s.dedup.Remove(q.window)
	s.dueHeaders.replace(q.rules.DeliverAtHeader, "")
	if q.stream != nil {
		s.forgetStream(q)
	}
	s.sum -= q.hash
	s.count(q, 0, 0)
	s.memory.Sub(q.memoryUsage)
	q.vhost.usage.memory.Sub(q.memoryUsage)
	s.chargeQueue(q, -1)
	s.removeAll(q, why)
	s.byNumber.Remove(q.inAll)
}

// deletion returns the command that deletes q unconditionally.
func (q *queue) deletion() Command {
	return DeleteQueue{Vhost: q.vhost.number, Name: q.name, Number: q.number, Session: q.owner}
}

func (s *state) applyDeleteQueue(c *DeleteQueue) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return command.NoVhost(c.Vhost)
	}
	q := v.queues[c.Name]
	if q == nil || c.Number != 0 && q.number != c.Number {
		return Result{}
	}
	if q.exclusive && q.owner != c.Session {
		return locked(v, c.Name)
	}
	ready := q.messages.CountReadyOutside(c.Held)
	deferred := uint64(0)
	if q.deferral != nil {
		deferred = q.deferral.messages.Len()
	}
	// Messages that are reserved for delivery but not yet delivered also make the queue non-empty.
	if c.IfEmpty && q.messages.Len()+deferred > q.messages.CountLive(c.Held) {
		return refuse(PreconditionFailed, "queue '%s' in vhost '%s' not empty", c.Name, v.name)
	}
	if c.IfEmpty && q.scheduled != nil {
		return refuse(PreconditionFailed, "queue '%s' in vhost '%s' not empty: %d of its messages are scheduled",
			c.Name, v.name, q.countScheduledNow())
	}
	if n := q.messages.DyingLen(); c.IfEmpty && n > 0 && s.featureLevel >= feature.DefaultDeliveryLimit {
		return refuse(PreconditionFailed, "queue '%s' in vhost '%s' not empty: %d of its messages wait to be dead-lettered",
			c.Name, v.name, n)
	}
	if c.IfEmpty && s.featureLevel >= feature.ScheduledCount && q.mayAwaitMessages() {
		return refuse(PreconditionFailed, "queue '%s' in vhost '%s' not empty: it has deliver-at-header, "+
			"and the delayed messages of its vhost may be due for it", c.Name, v.name)
	}
	scheduled := q.countScheduledNow()
	s.deleteQueue(q, removal.Deleted)
	return Result{Messages: ready + deferred + scheduled}
}

func (s *state) applyPurge(c *Purge) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return deletedQueue(c.Queue)
	}
	if q.stream != nil {
		return notForStreams(q)
	}
	s.touch(q)
	kept := q.messages.WithClaimed(c.Held)
	s.steps.emptying(q, kept, false)
	n := s.removeExcept(q, kept, removal.Purged)
	s.counters.discarded += n
	if last := len(c.Held) - 1; last < 0 || c.Held[last].To < math.MaxInt64 {
		n += s.discardScheduled(q, removal.Purged)
	}
	return Result{Messages: n}
}

func (s *state) applyMark(c *Mark) Result {
	if q := s.queues[c.Queue]; q != nil && c.Upto > q.mark {
		q.mark = c.Upto
		s.touch(q)
	}
	return Result{}
}

// sortedQueues returns the queues of a map in ascending order of number.
func sortedQueues[K comparable](m map[K]*queue) []*queue {
	type numbered struct { // sorting a copy of the number avoids two cache misses per comparison
		number uint64
		queue  *queue
	}
	order := make([]numbered, 0, len(m))
	for _, q := range m {
		order = append(order, numbered{q.number, q})
	}
	slices.SortFunc(order, func(a, b numbered) int { return cmp.Compare(a.number, b.number) })
	list := make([]*queue, len(order))
	for i := range order {
		list[i] = order[i].queue
	}
	return list
}

// queuesOf yields the queues of a vhost in no particular order. For a vhost that has most of the
// queues it follows the order of creation, which is faster because it is also their order in memory.
func (s *state) queuesOf(v *vhost) iter.Seq[*queue] {
	if 2*len(v.queues) < s.byNumber.Len() {
		return maps.Values(v.queues)
	}
	return func(yield func(*queue) bool) {
		for e := s.byNumber.Front(); e != nil; e = e.Next() {
			if q := e.Value.(*queue); q.vhost == v && !q.draining && !q.isDelayQueue() && !yield(q) {
				return
			}
		}
	}
}

// queueDeclaration prepares the checks of c. q is the existing queue, or nil.
func (v *vhost) queueDeclaration(c *PutQueue, q *queue, level uint16) *arguments.Queue {
	d := &arguments.Queue{PutQueue: c, VhostName: v.name, DefaultType: v.settings.DefaultQueueType, Level: level}
	if q != nil {
		d.Exists, d.Current = true, q.arguments
	}
	return d
}

// CheckIgnoredArguments returns a refusal that names an argument which the declaration may carry for
// compatibility with RabbitMQ, but which would have no effect: its value is invalid, or the queue
// exists with another value. Otherwise it returns OK.
func (m *Machine) CheckIgnoredArguments(c *PutQueue) Result {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[c.Vhost]
	if v == nil || stateOf(m).featureLevel < feature.LenientDeclare {
		return Result{}
	}
	q := v.queues[c.Name]
	return v.queueDeclaration(c, q, stateOf(m).featureLevel).CheckIgnored()
}
