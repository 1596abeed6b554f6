package fsm

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
)

// Applied returns the last applied index and its term.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).index, stateOf(m).term
}

// MessageIndex returns a number that only later messages exceed in the first half of their Message.ID.
//
//go:noinline
func (m *Machine) MessageIndex() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).messageID(0)[0]
}

// Clock returns the replicated time as of the last applied entry, in Unix ms.
func (m *Machine) Clock() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).clock
}

// Hash returns the last applied index and the state hash at that index. See also HashVersion.
func (m *Machine) Hash() (index, hash uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).index, stateOf(m).hash()
}

// HashAt returns the state hash after the entry at index. ok is true only for the last 1,024
// entries and for recently audited ones.
func (m *Machine) HashAt(index uint64) (hash uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hashes.get(index)
}

// ClusterID returns the ID set by FoundCluster, or "" if there is none yet.
func (m *Machine) ClusterID() string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).cluster
}

// Boots returns the recorded boot IDs, sorted by server.
func (m *Machine) Boots() []MemberBoot {
	m.mu.RLock()
	defer m.mu.RUnlock()
	boots := slices.Clone(stateOf(m).boots)
	slices.SortFunc(boots, func(a, b MemberBoot) int { return strings.Compare(a.Server, b.Server) })
	return boots
}

// Totals returns object counts and counters for the whole state. Its cost is proportional to the
// number of vhosts.
func (m *Machine) Totals() Totals {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	var paged int64
	if m.root != nil {
		paged = m.root.PagedBytes()
	}
	return Totals{IndexBytes: s.memory.Index, IndexPagedBytes: uint64(paged), Vhosts: len(s.vhosts),
		Exchanges: s.exchanges.Len(), Queues: len(s.queues) - s.countDelayQueues(), Bindings: s.bindings.Len(),
		Producers: s.producers.Len(), Remembered: s.dedup.Values(), Messages: s.messages, MessageBytes: s.bytes,
		Published: s.counters.published, Routed: s.counters.routed, Duplicates: s.counters.duplicates,
		Acknowledged: s.counters.acknowledged, Rejected: s.counters.rejected,
		Returned: s.counters.returned, Expired: s.counters.expired,
		DeadLettered: s.counters.deadLettered, DeadUnrouted: s.counters.deadUnrouted,
		OverDeliveryLimit: s.counters.overDeliveryLimit, Discarded: s.counters.discarded,
		Moved: s.counters.moved, Deduplicated: s.counters.deduplicated, Waiting: s.delayedMessages, WaitingBytes: s.delayedBytes,
		Delayed: s.counters.delayed, Released: s.counters.released,
		ReleasedUnrouted: s.counters.releasedUnrouted, DelayedDiscarded: s.counters.delayedDiscarded,
		DroppedMaxLength: s.counters.droppedMaxLength, RefusedMaxLength: s.counters.refusedMaxLength,
		RefusedMaxBytes: s.counters.refusedMaxBytes, UploadBytes: s.uploads.Bytes(),
		Streams: len(s.streams), StreamTrimmed: s.trimmed, StreamMessages: s.streamMessages,
		StreamMessageBytes: s.streamBytes}
}

// Uploads returns the numbers of a session's unpublished uploads.
func (m *Machine) Uploads(id Session) []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).uploads.Numbers(id)
}

// UploadBytes returns the bytes that a session has uploaded as body parts but not yet published.
func (m *Machine) UploadBytes(id Session) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).uploads.SessionBytes(id)
}

// Vhost looks up a vhost by name.
func (m *Machine) Vhost(name string) (VhostInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhostNames[name]
	if v == nil {
		return VhostInfo{}, false
	}
	return VhostInfo{Number: v.number, Name: v.name}, true
}

// Vhosts returns all vhosts, sorted by name.
func (m *Machine) Vhosts() []VhostInfo {
	m.mu.RLock()
	vhosts := slices.AppendSeq(make([]*vhost, 0, len(stateOf(m).vhosts)), maps.Values(stateOf(m).vhosts))
	m.mu.RUnlock()
	list := slices.Grow([]VhostInfo(nil), len(vhosts))
	for _, v := range vhosts {
		list = append(list, VhostInfo{Number: v.number, Name: v.name})
	}
	slices.SortFunc(list, func(a, b VhostInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Exchanges returns the exchanges of a vhost, sorted by name.
func (m *Machine) Exchanges(vhost uint64) []ExchangeInfo { return allRows(m.ListExchanges(vhost, nil)) }

// Queues returns the queues of a vhost, sorted by name.
func (m *Machine) Queues(vhost uint64) []QueueInfo { return allRows(m.ListQueues(vhost, nil)) }

// Bindings returns the bindings of a vhost, sorted by source, destination and key. The implicit
// bindings of the default exchange are omitted.
func (m *Machine) Bindings(vhost uint64) []BindingInfo { return allRows(m.ListBindings(vhost, nil)) }

// ExchangesVersion returns a counter that changes whenever an exchange is created, deleted or
// reconfigured. A result of Exchange may be cached while the version read before that call is
// current. It does not lock.
func (m *Machine) ExchangesVersion() uint64 { return m.exchangesVersion.Load() }

// Exchange looks up an exchange by name.
func (m *Machine) Exchange(vhost uint64, name string) (ExchangeInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil && v.exchanges[name] != nil {
		return v.exchanges[name].info(), true
	}
	return ExchangeInfo{}, false
}

// Queue looks up a queue by name.
func (m *Machine) Queue(vhost uint64, name string) (QueueInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil && v.queues[name] != nil {
		return v.queues[name].info(), true
	}
	return QueueInfo{}, false
}

// QueueByNumber looks up a queue by number.
func (m *Machine) QueueByNumber(number uint64) (QueueInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[number]; q != nil {
		return q.info(), true
	}
	return QueueInfo{}, false
}

// QueueNumbers returns the numbers of all queues in ascending order.
func (m *Machine) QueueNumbers() []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Sorted(maps.Keys(stateOf(m).queues))
}

// Check returns the refusal that a PutExchange, PutQueue, DeleteExchange, PutPolicy, PutUser,
// PutPermission, PutTopicPermission or AdoptDefaultUser would currently get, without changing the
// state, so that the broker can fail fast before proposing it. It checks other commands only
// against the feature level, and does not report a permission's missing user or vhost.
func (m *Machine) Check(c Command) (r Result) {
	m.precompile(c)
	m.mu.RLock()
	defer m.mu.RUnlock()
	switch c := c.(type) {
	case PutExchange:
		_, _, r = stateOf(m).checkPutExchange(&c)
	case *PutExchange:
		_, _, r = stateOf(m).checkPutExchange(c)
	case PutQueue:
		_, _, r = stateOf(m).checkPutQueue(&c)
	case *PutQueue:
		_, _, r = stateOf(m).checkPutQueue(c)
	case DeleteExchange:
		_, r = stateOf(m).checkDeleteExchange(&c)
	case *DeleteExchange:
		_, r = stateOf(m).checkDeleteExchange(c)
	case PutPolicy:
		_, _, r = stateOf(m).checkPutPolicy(&c)
	case *PutPolicy:
		_, _, r = stateOf(m).checkPutPolicy(c)
	default:
		if r = checkLevel(c, stateOf(m).featureLevel); r.Code == OK {
			r = stateOf(m).access.Check(c, stateOf(m).featureLevel)
		}
	}
	return r
}

// Live returns the number of messages of a queue within runs, excluding those that await
// dead-lettering. The runs must be ascending and disjoint.
func (m *Machine) Live(queue uint64, runs []Run) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return q.messages.CountLive(runs)
	}
	return 0
}

// DeliveryCounts returns DeliveryCount plus Uncounted for each of the given messages of a queue, or -1
// if the message or the queue is gone or the message awaits dead-lettering. It reads no message
// contents.
func (m *Machine) DeliveryCounts(queue uint64, sequences []uint64) []int64 {
	counts := slices.Repeat([]int64{-1}, len(sequences))
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		q.messages.DeliveryCounts(sequences, counts)
	}
	return counts
}

// declaration describes the immutable fields of an exchange, and so needs no lock.
func (e *exchange) declaration() ExchangeInfo {
	return ExchangeInfo{Number: e.number, Vhost: e.vhost.name, Name: e.name, Type: e.kind, Durable: e.durable,
		AutoDelete: e.autoDelete, Internal: e.internal, Arguments: e.arguments}
}

func (e *exchange) info() ExchangeInfo {
	i := e.declaration()
	i.Duplicates, i.Governed = e.window.Duplicates(), governedBy(e.policies, e.policies.Settings().Encoded)
	return i
}

// declaration describes a queue as if it had never been used. It needs no lock.
func (q *queue) declaration() QueueInfo {
	return QueueInfo{Number: q.number, Vhost: q.vhost.name, Name: q.name, Durable: q.durable, Exclusive: q.exclusive,
		AutoDelete: q.autoDelete, Arguments: q.arguments, Owner: q.owner, FirstLive: 1, Next: 1}
}

func (q *queue) info() QueueInfo {
	claimed, _ := q.messages.Claimed()
	return QueueInfo{Number: q.number, Vhost: q.vhost.name, Name: q.name, Durable: q.durable, Exclusive: q.exclusive,
		AutoDelete: q.autoDelete, Arguments: q.arguments, Owner: q.owner, Messages: q.messages.Len(),
		MessageBytes: q.messages.Bytes(), Limited: q.rules.Limited(), Claimed: claimed, FirstLive: q.firstRetained(),
		Next: q.messages.NextSequence(), Mark: q.mark,
		Suspicion: q.redeliveryMark, HadConsumer: q.hadConsumer, InUse: q.inUse, Paused: q.paused,
		Scheduled: q.scheduled.total(), hiddenEnds: q.hiddenEnds(),
		UnusedSince: q.unusedSince, Duplicates: q.window.Duplicates(), Governed: governedBy(q.policies, q.policyDefinition)}
}

// info reads only immutable fields, and so needs no lock.
func (b *binding) info() BindingInfo {
	i := BindingInfo{Vhost: b.source.vhost.name, Source: b.source.name, Key: b.key, Arguments: b.arguments}
	i.Kind, i.Destination = b.target()
	return i
}

// UnusedQueue is a queue that has been unused for its whole x-expires period. Since is the time of
// its last use, in Unix ms.
type UnusedQueue struct {
	Number uint64
	Since  int64
}

// UnusedQueues returns up to limit queues that have been unused for their whole x-expires period at
// time now (Unix ms), oldest queue first. Its cost is proportional to the number of queues that can
// expire.
func (m *Machine) UnusedQueues(now int64, limit int) []UnusedQueue {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var unused []UnusedQueue
	for _, q := range stateOf(m).expiring {
		if q.isUnused() && q.unusedDeadline() <= now {
			unused = append(unused, UnusedQueue{q.number, q.unusedSince})
		}
	}
	slices.SortFunc(unused, func(a, b UnusedQueue) int { return cmp.Compare(a.Number, b.Number) })
	return unused[:min(len(unused), limit)]
}

// Owners returns the sessions that own the oldest limit exclusive queues declared in a term, sorted
// by session number. It skips recorded sessions.
func (m *Machine) Owners(term uint64, limit int) []Session {
	m.mu.RLock()
	defer m.mu.RUnlock()
	queues := stateOf(m).drop.exclusive[term]
	if queues == nil {
		return nil
	}
	var owners []Session
	for e := queues.Front(); e != nil && len(owners) < limit; e = e.Next() {
		owners = append(owners, e.Value.(*queue).owner)
	}
	slices.SortFunc(owners, func(a, b Session) int { return cmp.Compare(a.Number, b.Number) })
	return slices.Compact(owners)
}

// AbandonedQueues returns, in ascending order, the numbers of up to limit auto-delete queues that
// lost their last consumer no later than the time before, in Unix ms (rule 12). The end of a hold
// counts as such a loss.
func (m *Machine) AbandonedQueues(before int64, limit int) []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var numbers []uint64
	for n, q := range stateOf(m).abandoned {
		if q.isUnused() && max(q.unusedSince, q.hold.End()) <= before {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers[:min(len(numbers), limit)]
}

// argument returns the queue argument with the given name, or nil.
func (q *QueueInfo) argument(name string) *table.Field {
	fields, _ := table.Parse(q.Arguments, nil)
	return table.Find(fields, name)
}

// Quorum reports whether the queue was declared with x-queue-type quorum.
func (q *QueueInfo) Quorum() bool {
	f := q.argument("x-queue-type")
	return f != nil && string(f.Value) == "quorum"
}

// Prioritized reports whether the queue supports priorities, that is, whether it has x-max-priority
// or was declared as a quorum queue.
func (q *QueueInfo) Prioritized() bool {
	fields, _ := table.Parse(q.Arguments, nil)
	return (&arguments.Settings{Arguments: fields}).Rules().Highest > 0
}

// SingleActiveConsumer reports whether the queue delivers to only one consumer at a time.
func (q *QueueInfo) SingleActiveConsumer() bool {
	f := q.argument("x-single-active-consumer")
	return f != nil && f.Tag == 't' && f.Value[0] != 0
}

// Expires reports whether the queue's arguments or a policy delete it after a period without use.
func (m *Machine) Expires(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	return q != nil && q.rules.Expires > 0
}

// ConsumerTimeout returns the time in ms within which the queue's deliveries must be settled. ok is
// false if neither the arguments nor a policy set a timeout.
func (m *Machine) ConsumerTimeout(queue uint64) (ms int64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	if q == nil {
		return 0, false
	}
	set := q.settings()
	ms = set.Integer("x-consumer-timeout")
	return max(ms, 0), ms >= 0
}

// Bodies returns the bytes of message contents in memory, and how many of those are not in a file
// yet and so cannot be evicted before the next snapshot. A message in several queues counts once
// per queue.
func (m *Machine) Bodies() (memory, unwritten uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).memory.Contents, stateOf(m).memory.Unwritten
}

// Taken returns the total bytes of message contents enqueued since the process started or the state
// was last replaced. A message in several queues counts once per queue.
func (m *Machine) Taken() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).enqueuedBytes
}

// LargeUnwritten returns the bytes of message contents that are not in a file yet, as Bodies does,
// and how many of those belong to bodies above 4 MiB.
func (m *Machine) LargeUnwritten() (all, large uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).memory.Unwritten, stateOf(m).memory.Large
}

// GroupByRoutingKey is the x-group-key value that groups messages by routing key. Any other value
// names a header.
const GroupByRoutingKey = "routing-key"

// Grouping assigns the messages of a queue to message groups, as configured by x-group-key.
type Grouping struct{ by string }

// Group identifies a message group within a queue.
type Group [2]uint64

// Grouping returns the queue's grouping. ok is false if the queue has no x-group-key.
func (q *QueueInfo) Grouping() (g Grouping, ok bool) {
	f := q.argument("x-group-key")
	if f == nil || f.Tag != 'S' || len(f.Value) == 0 {
		return g, false
	}
	g.by = string(f.Value)
	return g, true
}

// Of returns the group of a message. ok is false if the message lacks the group header. Header
// values are compared as for deduplication.
func (g Grouping) Of(m *Message) (group Group, ok bool) {
	if g.by == GroupByRoutingKey {
		sum := sha256.Sum256([]byte(m.RoutingKey))
		return Group{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}, true
	}
	k, ok := dedup.KeyOf(m.Properties, g.by)
	return Group(k), ok
}
