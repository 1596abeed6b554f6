package fsm

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// apply applies a command to the model. The command must be within the size limits.
func (m *model) apply(c Command) Result {
	op := OpcodeOf(c)
	m.unprompted = op == OpDeadLetter || op == OpRelease
	switch c := c.(type) {
	case *PauseQueue, *RecordRecovery, *Previewed:
		return m.applyGuard(c)
	case *Annotate:
		return m.annotate(c)
	case *PutVhost:
		if findFirst(m.vhosts, func(v *modelVhost) bool { return v.name == c.Name }) != nil {
			return Result{}
		}
		m.putVhost(c.Name)
		return Result{Created: true}
	case *DeleteVhost:
		v := findFirst(m.vhosts, func(v *modelVhost) bool { return v.name == c.Name })
		if v == nil {
			return Result{Code: NotFound}
		}
		m.dropProducers(v)
		for _, q := range slices.Clone(m.queues) {
			if q.vhost == v {
				m.removeQueue(q)
			}
		}
		for _, q := range m.draining {
			if q.vhost == v {
				m.counters.deadUnrouted += uint64(len(q.dying))
			}
		}
		m.draining = slices.DeleteFunc(m.draining, func(q *modelQueue) bool { return q.vhost == v })
		m.deleteDelayQueue(&v.delayed)
		for _, e := range slices.Clone(m.exchanges) {
			if e.vhost == v {
				m.removeExchange(e)
			}
		}
		m.policies = slices.DeleteFunc(m.policies, func(p *modelPolicy) bool { return p.vhost == v })
		m.access.removeVhost(v.name)
		m.vhosts = slices.DeleteFunc(m.vhosts, func(x *modelVhost) bool { return x == v })
	case *PutExchange:
		return m.putExchange(c)
	case *DeleteExchange:
		v := m.vhost(c.Vhost)
		switch {
		case v == nil:
			return Result{Code: NotFound}
		case c.Name == "" || strings.HasPrefix(c.Name, "amq."):
			return Result{Code: AccessRefused}
		}
		e := m.exchange(v, c.Name)
		if e == nil {
			return Result{}
		}
		if c.IfUnused && slices.ContainsFunc(m.bindings, func(b *modelBinding) bool { return b.source == e }) {
			return Result{Code: PreconditionFailed}
		}
		m.removeExchange(e)
	case *PutQueue:
		return m.putQueue(c)
	case *DeleteQueue:
		v := m.vhost(c.Vhost)
		if v == nil {
			return Result{Code: NotFound}
		}
		q := m.queue(v, c.Name)
		if q == nil || c.Number != 0 && c.Number != q.number {
			return Result{}
		}
		if q.exclusive && q.owner != c.Session {
			return Result{Code: ResourceLocked}
		}
		ready, left := uint64(0), false
		for _, x := range q.live {
			if inRuns(c.Held, x.Sequence) {
				continue
			}
			if left = true; !x.claimed {
				ready++
			}
		}
		if c.IfEmpty && (left || len(q.dying) > 0 && m.featureLevel >= feature.DefaultDeliveryLimit) {
			return Result{Code: PreconditionFailed}
		}
		m.removeQueue(q)
		return Result{Messages: ready}
	case *PutBinding:
		b, code := m.resolveBinding(c)
		if code != OK {
			return Result{Code: code}
		}
		if b.queue != nil && b.queue.exclusive && b.queue.owner != c.Session {
			return Result{Code: ResourceLocked}
		}
		if b.source.routes == route.Headers && bytes.Contains(c.Arguments, []byte("neither")) ||
			b.source.routes == route.ConsistentHash && !slices.Contains(drawnWeights, c.Key) {
			return Result{Code: PreconditionFailed}
		}
		if m.binding(b) != nil {
			return Result{}
		}
		if v := b.source.vhost; reachesLimit(v.maxBindings, m.bindings, func(b *modelBinding) bool { return b.source.vhost == v }) {
			return Result{Code: PreconditionFailed}
		}
		m.bindings = append(m.bindings, b)
		return Result{Created: true}
	case *DeleteBinding:
		b, code := m.resolveBinding((*PutBinding)(c))
		if code == NotFound {
			return Result{}
		} else if code != OK {
			return Result{Code: code}
		}
		if b = m.binding(b); b != nil {
			if b.queue != nil && b.queue.exclusive && b.queue.owner != c.Session {
				return Result{Code: ResourceLocked}
			}
			m.removeBinding(b)
		}
	case *Purge:
		q := m.queueByNumber(c.Queue)
		if q == nil {
			return Result{Code: NotFound}
		}
		n := q.removeIf(func(x *modelMessage) bool { return !inRuns(c.Held, x.Sequence) && !x.claimed })
		m.counters.discarded += n
		return Result{Messages: n}
	case *Publish:
		return m.publish(c)
	case *Settle:
		return m.settle(c)
	case *Transaction:
		return m.transaction(c)
	case *PutLimit:
		v := m.vhost(c.Vhost)
		switch {
		case c.Vhost != 0 && v == nil:
			return Result{Code: NotFound}
		case c.Name != "max-connections" && c.Name != "max-publish-rate" && (c.Vhost == 0 && c.Name != "max-channels" ||
			c.Vhost != 0 && c.Name != "max-queues" && c.Name != "max-bytes" && m.featureLevel < 9):
			return Result{Code: PreconditionFailed}
		case c.Vhost == 0:
			m.access.putLimit(c)
		case c.Name == "max-queues":
			v.maxQueues = int(max(c.Value, -1))
		case c.Name == "max-exchanges":
			v.maxExchanges = int(max(c.Value, -1))
		case c.Name == "max-bindings":
			v.maxBindings = int(max(c.Value, -1))
		case c.Name == "max-bytes":
			v.maxBytes = int(max(c.Value, -1))
		}
		return Result{}
	case *PutVhostSettings:
		v := m.vhost(c.Vhost)
		v.delayByExchange, v.defaultType = c.Settings.DelayByExchange, c.Settings.DefaultQueueType
	case *PutPolicy:
		return m.putPolicy(c)
	case *DeletePolicy:
		return m.deletePolicy(c)
	case *PutUser, *DeleteUser, *PutPermission, *DeletePermission, *PutTopicPermission,
		*DeleteTopicPermission, *AdoptDefaultUser, *MarkNewCluster:
		return m.applyAccess(c)
	default:
		return m.applyLifecycle(c)
	}
	return Result{}
}

func (m *model) putExchange(c *PutExchange) Result {
	v := m.vhost(c.Vhost)
	switch {
	case v == nil:
		return Result{Code: NotFound}
	case !m.knowsType(c.Type):
		return Result{Code: CommandInvalid}
	case c.Name == "":
		return Result{Code: AccessRefused}
	}
	alternate, inner := "", ""
	fields, _ := table.Parse(c.Arguments, nil)
	for _, f := range fields {
		switch f.Name {
		case "x-delayed-type":
			inner = string(f.Value)
		case "alternate-exchange":
			alternate = string(f.Value)
		}
	}
	window := newModelWindow(withoutDelayedType(c.Arguments))
	if e := m.exchange(v, c.Name); e != nil {
		if e.kind != c.Type || e.durable != c.Durable || e.autoDelete != c.AutoDelete || e.internal != c.Internal || e.declaredAlternate != alternate || c.Type == route.DelayedMessage && e.routes != inner ||
			(window.on || e.window.on) && !bytes.Equal(withoutDelayedType(e.arguments), withoutDelayedType(c.Arguments)) {
			return Result{Code: PreconditionFailed}
		}
		return Result{}
	}
	if strings.HasPrefix(c.Name, "amq.") {
		return Result{Code: AccessRefused}
	}
	routes := c.Type
	if routes == route.DelayedMessage {
		switch routes = inner; {
		case inner == "" || inner == route.DelayedMessage:
			return Result{Code: PreconditionFailed}
		case !m.knowsType(inner):
			return Result{Code: CommandInvalid}
		}
	}
	declared := func(e *modelExchange) bool { return e.vhost == v && e.name != "" && !strings.HasPrefix(e.name, "amq.") }
	if reachesLimit(v.maxExchanges, m.exchanges, declared) {
		return Result{Code: PreconditionFailed}
	}
	e := &modelExchange{number: m.next(), vhost: v, name: c.Name, kind: c.Type, routes: routes, declaredAlternate: alternate, durable: c.Durable,
		autoDelete: c.AutoDelete, internal: c.Internal, arguments: c.Arguments, window: window, cache: newModelCache(routes)}
	m.exchanges = append(m.exchanges, e)
	m.configureExchange(e)
	return Result{Created: true}
}

func (m *model) putQueue(c *PutQueue) Result {
	v := m.vhost(c.Vhost)
	if v == nil {
		return Result{Code: NotFound}
	}
	c = m.withDefaultType(v, *c)
	quorum := modelType(c.Arguments) == "quorum"
	if q := m.queue(v, c.Name); q != nil {
		switch {
		case q.exclusive != c.Exclusive || q.exclusive && q.owner != c.Owner:
			return Result{Code: ResourceLocked}
		case !q.exclusive && q.durable != c.Durable || q.autoDelete != c.AutoDelete || !m.isEquivalent(q, c.Arguments):
			return Result{Code: PreconditionFailed}
		}
		if q.expires > 0 && (!q.keepAll || m.featureLevel > 0) && !q.inUse {
			q.since = m.clock
		}
		return Result{Queue: q.number, Messages: uint64(len(q.live))}
	}
	if quorum && (!c.Durable || c.Exclusive || c.AutoDelete || bytes.HasPrefix(c.Arguments, drawnLevels)) {
		return Result{Code: PreconditionFailed}
	}
	if v.maxQueues >= 0 {
		have := 0
		for _, q := range m.queues {
			if q.vhost == v {
				have++
			}
		}
		if have >= v.maxQueues {
			return Result{Code: PreconditionFailed}
		}
	}
	q := &modelQueue{number: m.next(), vhost: v, name: c.Name, durable: c.Durable && !c.Exclusive, exclusive: c.Exclusive, autoDelete: c.AutoDelete,
		keepAll: quorum, retry: bytes.Contains(c.Arguments, []byte("retry")),
		arguments: c.Arguments, since: m.clock, window: newModelWindow(c.Arguments)}
	q.limits(c.Arguments)
	if quorum && q.overflow == "reject-publish-dlx" {
		q.overflow = "drop-head"
	}
	m.configureQueue(q)
	if c.Exclusive {
		q.owner = c.Owner
	}
	m.queues = append(m.queues, q)
	return Result{Queue: q.number, Created: true}
}

// modelSorted sorts a table whose values are strings or void.
func modelSorted(arguments []byte) []byte {
	fields, _ := table.Parse(arguments, nil)
	slices.SortFunc(fields, func(a, b table.Field) int { return strings.Compare(a.Name, b.Name) })
	var pairs []any
	for _, f := range fields {
		if pairs = append(pairs, f.Name, string(f.Value)); f.Tag == 'V' {
			pairs[len(pairs)-1] = nil
		}
	}
	return encodeTable(pairs...)
}

func (m *model) resolveBinding(c *PutBinding) (*modelBinding, Code) {
	v := m.vhost(c.Vhost)
	if v == nil {
		return nil, NotFound
	}
	if c.Source == "" || c.Kind == ToExchange && c.Destination == "" {
		return nil, AccessRefused
	}
	b := &modelBinding{source: m.exchange(v, c.Source), key: c.Key, arguments: modelSorted(c.Arguments)}
	if c.Kind == ToExchange {
		b.exchange = m.exchange(v, c.Destination)
	} else {
		b.queue = m.queue(v, c.Destination)
	}
	if b.source == nil || b.queue == nil && b.exchange == nil {
		return nil, NotFound
	}
	return b, OK
}

func (m *model) binding(b *modelBinding) *modelBinding {
	return findFirst(m.bindings, func(o *modelBinding) bool {
		return o.source == b.source && o.exchange == b.exchange && o.queue == b.queue && o.key == b.key && bytes.Equal(o.arguments, b.arguments)
	})
}

func (m *model) applyLifecycle(c Command) Result {
	switch c := c.(type) {
	case *ClientGone:
		delete(m.records, c.Session)
		for _, q := range slices.Clone(m.queues) {
			if q.exclusive && q.owner == c.Session {
				m.removeQueue(q)
			}
		}
		for key := range m.uploads {
			if key.session == c.Session {
				m.dropUpload(key)
			}
		}
	case *LeaderStarted, *LeaderResumed, *OpenSession, *MarkLate:
		return m.applySession(c)
	case *MemberBoots:
		m.recordBoots(c.Boots)
	case *DropExclusive:
		var earlier []*modelQueue
		for _, q := range m.queues {
			if q.exclusive && q.owner.Term < m.term && m.records[q.owner] == nil {
				earlier = append(earlier, q)
			}
		}
		slices.SortStableFunc(earlier, func(a, b *modelQueue) int { return cmp.Compare(a.owner.Term, b.owner.Term) })
		n := min(len(earlier), int(c.Limit))
		for _, q := range earlier[:n] {
			m.removeQueue(q)
		}
		return Result{Messages: uint64(len(earlier) - n)}
	case *DropTransient:
		return m.dropTransient(int(c.Limit))
	case *ConsumerPresence:
		q := m.queueByNumber(c.Queue)
		switch {
		case q == nil:
		case c.Present:
			q.hadConsumer, q.inUse, q.since = true, true, 0
		default:
			if q.inUse {
				q.inUse, q.since = false, m.clock
			}
			m.consumersLeft(q)
		}
	case *DeleteUnused:
		if q := m.queueByNumber(c.Queue); q != nil && !q.inUse && !q.paused && !m.isHeld(q) && q.since <= c.Since {
			m.removeQueue(q)
			return Result{Messages: uint64(len(q.live))}
		}
	case *Expire:
		return m.expire(c)
	case *DeadLetter:
		return m.deadLetter(c)
	case *Claim:
		return m.claim(c)
	case *Trim:
		return Result{} // the model always enforces limits immediately
	case *Move:
		return m.move(c)
	case *DeleteMessages:
		return m.deleteMessages(c)
	case *Release:
		return m.release(c)
	case *RaiseFeatureLevel:
		m.featureLevel = c.Level
		if v := m.vhost(1); c.Level >= 3 && m.exchange(v, EventExchange) == nil {
			m.exchanges = append(m.exchanges, &modelExchange{number: m.next(), vhost: v, name: EventExchange,
				kind: route.Topic, routes: route.Topic, durable: true, internal: true})
		}
		m.applyPolicies()
	case *UseQueue:
		if q := m.queueByNumber(c.Queue); q != nil && !q.inUse {
			q.since = m.clock
		}
	case *BodyPart:
		key := modelUpload{c.Session, c.Upload}
		have, exists := m.uploads[key]
		if c.Upload == 0 || len(c.Bytes) == 0 || c.Offset != uint64(len(have)) || exists && m.totals[key] != c.Total || c.Offset+uint64(len(c.Bytes)) > c.Total {
			m.dropUpload(key)
			return Result{Code: PreconditionFailed}
		}
		m.uploads[key], m.totals[key] = append(bytes.Clone(have), c.Bytes...), c.Total
	case *DropUpload:
		m.dropUpload(modelUpload{c.Session, c.Upload})
	case *Mark:
		if q := m.queueByNumber(c.Queue); q != nil {
			q.mark = max(q.mark, c.Upto)
		}
	case *FoundCluster:
		if m.cluster == "" {
			m.cluster = c.ID
		}
	}
	return Result{}
}

func (m *model) recordBoots(boots []MemberBoot) {
	for _, b := range boots {
		m.boots = append(slices.DeleteFunc(m.boots, func(o MemberBoot) bool { return o.Server == b.Server }), b)
	}
}

func (m *model) dropTransient(limit int) Result {
	for limit > 0 {
		q := findFirst(m.queues, func(q *modelQueue) bool { return !q.durable })
		if q == nil {
			break
		}
		m.removeQueue(q)
		limit--
	}
	for limit > 0 {
		e := findFirst(m.exchanges, func(e *modelExchange) bool { return !e.durable })
		if e == nil {
			break
		}
		m.removeExchange(e)
		limit--
	}
	remain := 0
	for _, q := range m.queues {
		if !q.durable {
			remain++
		}
	}
	for _, e := range m.exchanges {
		if !e.durable {
			remain++
		}
	}
	if remain > 0 || limit == 0 {
		return Result{Messages: uint64(max(remain, 1))}
	}
	scanBudget := limit * dropScanFactor
	for _, q := range m.queues {
		if q.number < m.cursor.queue {
			continue
		}
		if scanBudget == 0 {
			return Result{Messages: 1}
		}
		scanBudget--
		if q.number > m.cursor.queue {
			m.cursor = dropCursor{queue: q.number}
		}
		if q.keepAll {
			continue
		}
		for _, x := range slices.Clone(q.live) {
			if x.Sequence < m.cursor.sequence {
				continue
			}
			if limit == 0 || scanBudget == 0 {
				return Result{Messages: 1}
			}
			scanBudget--
			m.cursor.sequence = x.Sequence + 1
			if x.transient {
				q.removeIf(func(y *modelMessage) bool { return y.Sequence == x.Sequence })
				m.counters.discarded++
				limit--
			}
		}
	}
	return Result{}
}
