package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

// vhostUsage is derived state. Only memory differs between nodes.
type vhostUsage struct {
	messages   msgstore.Sizes // including delayed and dying ones
	qos0       msgstore.Sizes // the messages in MQTT's queues for QoS 0, which the above leaves out
	qos0Queues int
	memory     msgstore.MemoryUsage
	topology   footprint.Total
	exchanges  int // without built-in ones
	headers    annotation.Protected
}

// charge adds an object to the topology of v if sign is 1, and removes it if sign is -1.
func (s *state) charge(v *vhost, size footprint.Size, sign int) {
	v.usage.topology.Add(size, sign)
	s.topology.Add(size, sign)
}

func (s *state) chargeQueue(q *queue, sign int) {
	if q.scheduleKey != nil {
		s.charge(q.vhost, scheduleQueueSize(q.arguments), sign)
	} else if !q.isDelayQueue() {
		s.charge(q.vhost, footprint.Queue(q.name, q.arguments), sign)
		q.vhost.usage.headers.CountArgument(q.arguments, "x-group-key", sign)
	}
}

func (s *state) chargeExchange(e *exchange, sign int) {
	if e.name != "" && !strings.HasPrefix(e.name, "amq.") {
		e.vhost.usage.exchanges += sign
		s.charge(e.vhost, footprint.Exchange(e.name, e.arguments), sign)
		e.vhost.usage.headers.CountArgument(e.arguments, "hash-header", sign)
	}
}

func (b *binding) size() footprint.Size {
	switch b.source.routes {
	case route.Topic:
		return footprint.TopicBinding(b.key, b.arguments)
	case route.Headers:
		return footprint.HeadersBinding(b.key, b.arguments)
	}
	return footprint.Binding(b.key, b.arguments)
}

// topologyMemory estimates the bytes that no snapshot can move out of memory.
func (s *state) topologyMemory() uint64 {
	return s.topology.Memory + s.dedup.Values()*footprint.DedupValueBytes + s.delayIDs.Bytes() +
		s.mqttSessions.Total()[keyed.Memory] + s.retained.Total()[keyed.Memory]
}

// VhostUsage is what a vhost holds, in bytes.
type VhostUsage struct {
	VhostInfo
	StoredBytes, StreamBytes uint64 // the size of all messages, and the part that is in streams

	// Estimates of this node's memory. Unwritten is the part of Messages that is not in a file yet.
	Messages, Unwritten                                           uint64
	Queues, Exchanges, Bindings, Policies, Cursors, Deduplication uint64
	Producers, MQTT                                               uint64
}

// VhostUsages returns the usage of each vhost, in no particular order. Its cost is linear in the
// vhosts and streams.
func (m *Machine) VhostUsages() []VhostUsage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	streams := map[*vhost]uint64{}
	for _, q := range stateOf(m).streams {
		streams[q.vhost] += q.messages.StoredBytes()
	}
	list := make([]VhostUsage, 0, len(stateOf(m).vhosts))
	for _, v := range stateOf(m).vhosts {
		u, of := &v.usage, &v.usage.topology.MemoryOf
		list = append(list, VhostUsage{VhostInfo: VhostInfo{v.number, v.name},
			StoredBytes: u.messages.Stored + u.qos0.Stored, StreamBytes: streams[v],
			Messages: u.memory.Contents + u.memory.Index + stateOf(m).delayIDs.VhostBytes(v.number), Unwritten: u.memory.Unwritten,
			Queues: of[footprint.Queues], Exchanges: of[footprint.Exchanges], Bindings: of[footprint.Bindings],
			Policies: of[footprint.Policies], Cursors: of[footprint.Cursors],
			Deduplication: stateOf(m).dedup.VhostValues(v.number) * footprint.DedupValueBytes, Producers: stateOf(m).producers.Bytes(v.number),
			MQTT: stateOf(m).mqttMemory(v)})
	}
	return list
}

// VhostSize is the size of a vhost, in bytes.
type VhostSize struct {
	StoredBytes, TopologyBytes uint64 // what max-stored-bytes and max-topology-bytes limit
	// Memory estimates the memory of the vhost's topology, deduplication values, IDs of delayed
	// messages and MQTT state, and ClusterMemory that of all vhosts.
	Memory, ClusterMemory uint64
	Messages              uint64 // what max-messages limits
	Alone                 bool   // the cluster has no other vhost
}

// VhostSize returns the size of a vhost in constant time.
func (m *Machine) VhostSize(vhost uint64) VhostSize {
	m.mu.RLock()
	defer m.mu.RUnlock()
	size := VhostSize{ClusterMemory: stateOf(m).topologyMemory()}
	if v := stateOf(m).vhosts[vhost]; v != nil {
		size.StoredBytes, size.TopologyBytes = v.usage.messages.Stored, v.usage.topology.Bytes
		size.Messages, size.Alone = v.usage.messages.Count, len(stateOf(m).vhosts) == 1
		size.Memory = v.usage.topology.Memory + stateOf(m).dedup.VhostValues(v.number)*footprint.DedupValueBytes + stateOf(m).mqttMemory(v) +
			stateOf(m).delayIDs.VhostBytes(v.number)
	}
	return size
}

// Growth returns what a PutQueue, PutExchange, PutBinding, PutPolicy, PutCursor, StoreOffset,
// *AppendToStream or MQTT command would add to VhostSize.Memory.
// It is 0 if the object exists or something that it refers to does not.
func (m *Machine) Growth(c Command) uint64 {
	if c, ok := c.(PutBinding); ok {
		return m.bindingGrowth(c)
	}
	m.precompile(c)
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	switch c := c.(type) {
	case PutQueue:
		if v := s.vhosts[c.Vhost]; v != nil && v.queues[c.Name] == nil {
			return footprint.Queue(c.Name, c.Arguments).Memory()
		}
	case PutExchange:
		if v := s.vhosts[c.Vhost]; v != nil && v.exchanges[c.Name] == nil {
			return footprint.Exchange(c.Name, c.Arguments).Memory()
		}
	case PutPolicy:
		if before, after, r := s.checkPutPolicy(&c); r.Code == OK && !c.Operator &&
			(before == nil || before.Info().Pattern != after.Info().Pattern) {
			return after.Size().Memory()
		}
	case PutCursor:
		if q := s.streams[c.Queue]; q != nil && q.stream.cursors[c.Name] == (cursor{}) {
			return footprint.Cursor(c.Name).Memory()
		}
	case StoreOffset:
		return s.streamNameGrowth(c.Queue, OffsetName, c.Name)
	case *AppendToStream:
		if c.Publisher != "" {
			return s.streamNameGrowth(c.Queue, PublisherName, c.Publisher)
		}
	}
	return s.mqttGrowth(c)
}

// bindingGrowth looks for the binding like findBinding, but parses its arguments outside the lock.
func (m *Machine) bindingGrowth(c PutBinding) uint64 {
	sorted := table.Sorted(c.Arguments)
	forms := [...][]byte{table.Widened(sorted), sorted}
	c.Arguments = nil
	m.mu.RLock()
	defer m.mu.RUnlock()
	b, r := stateOf(m).resolveBinding(&c)
	if r.Code != OK {
		return 0
	}
	for _, arguments := range forms {
		if b.arguments = arguments; b.source.vhost.bindings[b.identity()] != nil {
			return 0
		}
	}
	return b.size().Memory()
}
