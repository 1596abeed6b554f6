package fsm

import (
	"container/list"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
	"github.com/warrenmq/warren/fsm/internal/tables/marks"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/realtime"
)

// state is the result of applying the log up to one index, plus lookup indexes. All fields are
// covered by the state hash and by snapshots, except those marked as derived or scratch. Machine.mu
// guards the state.
type state struct {
	globals
	tables
	pending *pendingRestore // nil unless a restore is in progress

	// Derived indexes and totals.
	vhosts          map[uint64]*vhost
	vhostNames      map[string]*vhost
	queues          map[uint64]*queue
	byNumber        orderedList // all queues, including deleted ones that still hold dead letters or trash
	drop            dropIndex
	expiring        map[uint64]*queue         // queues with x-expires
	timed           map[uint64]*queue         // queues with messages that expire
	dying           map[uint64]*queue         // queues, deleted or not, with messages awaiting dead-lettering
	userLimits      map[string]resourceLimits // only users that have limits
	refusing        map[uint64]*queue         // queues that refuse messages when full
	overfull        map[uint64]*queue         // drop-head queues and streams that exceed their limits
	abandoned       map[uint64]*queue         // auto-delete queues that await their consumers' return
	trashHolders    map[uint64]*queue         // see trash.go
	streams         map[uint64]*queue
	dueHeaders      dueHeaders
	events          recorder
	exchanges       cowlist.List[exchange]
	bindings        cowlist.List[binding]
	messages        uint64                            // messages in all queues, excluding delayed ones and dead letters
	bytes           uint64                            // total body size of the messages counted in state.messages
	streamMessages  uint64                            // the part of messages that is in streams
	streamBytes     uint64                            // the part of bytes that is in streams
	delayedMessages uint64                            // delayed messages, as of the last entry
	delayedBytes    uint64                            // total body size of the delayed messages
	memory          msgstore.MemoryUsage              // memory used by all queues
	topology        footprint.Total                   // of all vhosts
	discards        removal.Counts                    // since this state was loaded
	trashDeletions  [TrashForCount + 1]TrashDeletions // since this state was loaded
	churn           QueueChurn                        // since this state was loaded
	enqueuedBytes   uint64                            // content bytes enqueued since this state was loaded
	copiedBytes     uint64                            // the part of enqueuedBytes that shares its memory with another copy
	writtenBytes    uint64                            // enqueuedBytes less copiedBytes when the last written snapshot began

	sum uint64 // sum of the hashes of all objects outside the tables

	// Scratch fields.
	entry            applyContext
	steps            stepRecorder
	touched          []*queue // queues whose hash is stale; emptied by flushDirty
	exchangesChanged bool     // an exchange changed; cleared by Machine.Apply
	ttlChanged       bool     // a queue's message TTL changed; cleared by Machine.Apply

	// Buffers that are reused across entries to avoid allocations.
	spare    []msgstore.Content // preallocated and not yet used; see newContent
	router   router             // also used by the holder of Machine.estimating
	patterns *pattern.Cache
	publish  Publish
	settle   Settle
}

// globals holds the stored values that belong to no object. A view copies it whole.
type globals struct {
	index, term uint64 // the last applied entry
	clock       int64  // the cluster clock in ms; only a restore turns it back (rule 14)
	realTime    realtime.Table
	cluster     string       // cluster ID; empty before FoundCluster
	leader      string       // the leader named by the last LeaderStarted or LeaderResumed
	boots       []MemberBoot // members' boot IDs in recording order, one per server, at most maxBoots
	lastNumber  uint64       // last number assigned to a vhost, exchange or queue (rule 2)
	cursor      dropCursor   // where DropTransient resumes
	counters    counters
	trimmed     uint64 // messages that the retention of streams has removed

	featureLevel   uint16   // see feature_level.go
	strategyExempt []uint64 // sorted numbers of the classic queues that still follow dead-letter-strategy

	idOffset uint64 // added to the index in message IDs, which keeps them above restored ones
	recovery string // the ID of the last RecordRecovery
}

// counters holds the event counts since the cluster was created.
type counters struct {
	published, routed, duplicates, acknowledged, rejected, returned uint64
	expired, deadLettered, deadUnrouted, overDeliveryLimit          uint64

	died         uint64 // messages that entered dead-lettering
	discarded    uint64 // messages purged, deleted or lost when the whole cluster restarted
	moved        uint64 // messages moved by operators
	deduplicated uint64 // messages dropped by header deduplication

	delayed, released, releasedUnrouted, delayedDiscarded uint64

	droppedMaxLength uint64 // messages dropped by length limits
	refusedMaxLength uint64 // messages refused by a full queue, counted per queue
	refusedMaxBytes  uint64 // messages refused by a vhost's limits on its messages
}

// all returns the counters in the order used by snapshots and the state hash. New counters must be
// appended.
func (n *counters) all() []*uint64 {
	return []*uint64{&n.published, &n.routed, &n.duplicates, &n.acknowledged, &n.rejected, &n.returned,
		&n.expired, &n.deadLettered, &n.deadUnrouted, &n.overDeliveryLimit, &n.died, &n.discarded, &n.moved,
		&n.deduplicated, &n.delayed, &n.released, &n.releasedUnrouted, &n.delayedDiscarded, &n.droppedMaxLength, &n.refusedMaxLength,
		&n.refusedMaxBytes}
}

// dropCursor is the progress of DropTransient's message scan since the last LeaderStarted. The scan
// has covered all queues with a lower number than queue, and that queue's messages below sequence.
type dropCursor struct{ queue, sequence uint64 }

// vhost is a virtual host.
type vhost struct {
	number uint64
	name   string

	exchanges         map[string]*exchange
	queues            map[string]*queue
	bindings          map[bindingKey]*binding
	delayed           *queue            // the shared delay queue, filled below feature.ExchangeDelays; may be nil
	delayedByExchange map[string]uint64 // number of messages in the shared delay queue per exchange name
	hash              uint64            // contribution to state.sum, excluding delayedByExchange and settings

	policies *policy.Set
	limits   resourceLimits
	settings VhostSettings

	catalog catalog // derived

	usage      vhostUsage
	discarding map[uint64]*queue // derived: the queues that have discards, by number

	delayQueues map[*exchange]*queue // derived: the delay queue of each exchange that has one
	delayOrder  delayOrder           // derived
	deferrals   deferralIndex        // derived

	scheduled       map[string]*scheduleSet // derived: by the name of the exchange
	newestScheduled map[targetedKey]*queue  // derived: the schedule queue that was created last
	scheduleQueues  int                     // derived: their number
}

// exchange is an AMQP exchange. The default exchange has an empty name and no bindings, and routes
// by queue name.
type exchange struct {
	number     uint64
	vhost      *vhost
	name       string
	kind       string // one of the types in package route
	durable    bool
	autoDelete bool
	internal   bool
	arguments  []byte

	// Derived fields.
	routes    string // type used for routing: kind, or a delayed exchange's x-delayed-type
	policies  *policy.Effective
	alternate string      // name of the alternate exchange; empty if none
	from      bindingList // bindings with this exchange as the source
	into      bindingList // bindings with this exchange as the destination
	direct    map[string]*bindingList
	topic     *route.TopicNode[*binding]    // root of the trie; nil until a topic exchange has a binding
	headers   *route.HeadersIndex[*binding] // nil until a headers exchange has a binding
	hashing   *route.HashIndex[*binding]    // nil unless the exchange routes by hash
	hops      *hops.Limit                   // nil unless it routes as x-federation-upstream
	visited   uint64                        // router.round at the last visit; avoids two visits per message
	transient *list.Element                 // element in state.drop; nil if durable
	row       int                           // index in state.exchanges
	traffic   exchangeTraffic
	window    *dedup.Window // nil unless deduplication is on
	gone      bool
	hash      uint64 // contribution to state.sum

	bindingsVersion uint64 // see Machine.BindingsVersion
}

// queue is an AMQP queue and its messages.
type queue struct {
	number     uint64
	vhost      *vhost
	name       string
	durable    bool // always false for an exclusive queue
	exclusive  bool
	autoDelete bool
	arguments  []byte
	owner      Session // set only for an exclusive queue
	queueState
	messages msgstore.Queue
	stream   *streamState // nil unless the queue is a stream

	// Derived fields.
	policyDefinition []byte // the policy settings that act on this queue

	policies         *policy.Effective
	rules            arguments.Rules
	window           *dedup.Window   // nil unless deduplication is on
	qos0             *queue          // nil unless this MQTT queue has a second one
	deferral         *queue          // nil unless copies wait for this queue
	scheduled        *scheduleSet    // nil unless the queue has scheduled messages
	target           *queue          // nil unless this is a deferral queue or a schedule queue
	scheduleKey      *scheduleKey    // nil unless this is a schedule queue
	forQoS0          bool            // this is the second queue of an MQTT queue; constant
	alwaysPersistent bool            // the delivery mode is ignored, as on a quorum queue or a stream (rule 9)
	discards         *removal.Counts // nil until the queue discards a message
	into             bindingList
	created          int64  // creation time in Unix ms; 0 if the queue was loaded from a snapshot
	fixed            uint64 // cached hash of the queue's immutable fields
	hash             uint64 // contribution to state.sum
	counted          uint64 // contribution to state.messages
	countedBytes     uint64
	memoryUsage      msgstore.MemoryUsage // contribution to state.memory
	inAll            *list.Element        // element in state.byNumber
	inTransient      *list.Element        // element in state.drop.queues
	inExclusive      *list.Element
	visited          uint64         // last routing pass that reached the queue, so several bindings enqueue one copy
	trashParts       int32          // parts of trash entries whose messages are in this queue's files
	inDelayOrder     int32          // position in vhost.delayOrder plus one; 0 if not listed
	inScheduleSets   [2]int32       // positions of a schedule queue, by scheduleRole
	touched          bool           // the current entry modified the queue; listed in state.touched
	timed            bool           // the queue has messages that may expire; listed in state.timed
	grown            bool           // the current entry added messages; listed in applyContext.grown
	died             bool           // the current entry produced dead letters; listed in applyContext.died
	evictsFor        removal.Reason // scratch: the evictionReason before the current enqueue
	gone             bool
}

// queueState holds the stored fields of a queue that can change. A view copies it whole, so what it
// points to is immutable, except for mqtt.
type queueState struct {
	mark           uint64     // highest sequence that the leader may deliver in this term (rule 11)
	redeliveryMark uint64     // messages up to this sequence may have been delivered in an earlier term
	marks          *marks.Set // takes the place of both from LevelMarkRuns on
	hadConsumer    bool
	inUse          bool
	unusedSince    int64              // time of the last use in Unix ms; 0 while in use
	pendingClaims  uint64             // number of future messages reserved for waiting consumers; see Claim
	uncountedUpto  uint64             // last sequence whose counts did not fit into state.failures
	subscriptions  uint64             // of a stream; see CountSubscription
	paused         bool               // see PauseQueue
	draining       bool               // deleted, but still has messages awaiting dead-lettering, or is a trash holder
	mqtt           *mqttsession.Queue // nil unless the queue belongs to MQTT, and below LevelMQTTQueues
	hold           *hold.Queue        // nil unless a restore or a recovery has held the queue
}

// bindingKey identifies a binding. source and destination are object numbers.
type bindingKey struct {
	source, destination uint64
	key, arguments      string
}

// binding routes messages from an exchange to a queue or to another exchange.
type binding struct {
	source    *exchange
	queue     *queue    // destination; nil if exchange is set
	exchange  *exchange // destination; nil if queue is set
	key       string
	arguments []byte

	// Derived fields.
	criteria *route.Criteria[*binding]  // set if the source is a headers exchange
	node     *route.TopicNode[*binding] // set if the source is a topic exchange
	at       route.Positions
	row      int    // index in state.bindings
	hash     uint64 // contribution to state.sum
}

// newState returns an empty state, without even the default vhost.
func newState() *state {
	s := new(state)
	s.reset()
	return s
}

// reset empties the state in place, because its tables refer to it.
func (s *state) reset() {
	*s = state{
		vhosts:       make(map[uint64]*vhost),
		vhostNames:   make(map[string]*vhost),
		queues:       make(map[uint64]*queue),
		expiring:     make(map[uint64]*queue),
		timed:        make(map[uint64]*queue),
		dying:        make(map[uint64]*queue),
		refusing:     make(map[uint64]*queue),
		overfull:     make(map[uint64]*queue),
		abandoned:    make(map[uint64]*queue),
		drop:         dropIndex{owned: map[Session]map[uint64]*queue{}, exclusive: map[uint64]*orderedList{}},
		trashHolders: make(map[uint64]*queue),
		streams:      make(map[uint64]*queue),
		userLimits:   make(map[string]resourceLimits),

		patterns: new(pattern.Cache),
	}
	s.initTables()
}

// genesis returns the state before the first log entry.
func genesis() *state {
	s := newState()
	s.createVhost("/")
	return s
}

// nextNumber returns an object number that has never been used (rule 2).
func (s *state) nextNumber() uint64 {
	s.lastNumber++
	return s.lastNumber
}

// touch marks q as modified, so that its hash and totals are updated at the end of the entry.
func (s *state) touch(q *queue) {
	if !q.touched {
		q.touched = true
		s.touched = append(s.touched, q)
	}
}

// flushDirty updates the hashes and totals of the queues and producers that the entry modified.
func (s *state) flushDirty() {
	for _, q := range s.touched {
		q.touched = false
		if !q.gone {
			if q.stream != nil {
				s.retain(q)
			}
			if q.hold != nil {
				q.hold = q.hold.Shrunk(&q.rules.Limits, q.messages.Len(), q.messages.Bytes())
			}
			s.dedup.Prune(q.window, s.clock)
			s.updateTotals(q)
		}
	}
	clear(s.touched)
	s.touched = s.touched[:0]
	s.producers.Flush()
}

// count sets the messages and body bytes that q contributes to the totals.
func (s *state) count(q *queue, messages, bytes uint64) {
	q.vhost.catalog.count(q, messages)
	more, moreBytes := messages-q.counted, bytes-q.countedBytes // may wrap around
	q.counted, q.countedBytes = messages, bytes
	if q.isDelayQueue() {
		s.delayedMessages, s.delayedBytes = s.delayedMessages+more, s.delayedBytes+moreBytes
		if q.scheduleKey != nil && more != 0 {
			q.countScheduled(more)
		}
		return
	}
	s.messages, s.bytes = s.messages+more, s.bytes+moreBytes
	if q.stream != nil {
		s.streamMessages, s.streamBytes = s.streamMessages+more, s.streamBytes+moreBytes
	}
}

// updateTotals refreshes q's contribution to the state hash, the totals and the expiry index.
func (s *state) updateTotals(q *queue) {
	s.sum += q.rehash()
	s.updateMemoryUsage(q)
	if q.isTrashHolder() {
		return
	}
	s.count(q, q.messages.Len(), q.messages.Bytes())
	if q.timed != (q.messages.MayExpire() && !q.draining) {
		if q.timed = !q.timed; q.timed {
			s.timed[q.number] = q
		} else {
			delete(s.timed, q.number)
		}
	}
	s.reportDeadlines(q)
}

// updateMemoryUsage refreshes q's share of the state's total memory usage.
func (s *state) updateMemoryUsage(q *queue) {
	now := q.messages.MemoryUsage()
	s.memory.Sub(q.memoryUsage)
	s.memory.Add(now)
	if q.vhost != nil { // a queue that is being restored has none yet
		q.vhost.usage.memory.Sub(q.memoryUsage)
		q.vhost.usage.memory.Add(now)
	}
	q.memoryUsage = now
}
