package fsm

import (
	"path"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/spool"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/segment"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Deadly identifies a command that left messages of a queue awaiting dead-lettering.
type Deadly struct {
	Command int    // index in Applied.Results
	Queue   uint64 // queue number
}

// Applied describes the effects of one log entry to an Observer. Queues are identified by number.
type Applied struct {
	Index     uint64
	Term      uint64 // term of the entry
	Number    uint64 // Header.Number, or 0 if the batch was built in another term (rule 1)
	Clock     int64  // Header.Clock, or 0 if the state's clock has another value
	Results   []Result
	Steps     []Step   // the sessions' operations among Results; see Steps
	Grown     []uint64 // queues that received messages, without duplicates
	Deleted   []uint64 // queues that were deleted
	Dying     []uint64 // queues with new messages awaiting dead-lettering, without duplicates
	Deadly    []Deadly // the commands that left messages awaiting dead-lettering, in order
	Overfull  bool     // a queue exceeds its length limits; see Machine.Overfull
	Limited   []uint64 // queues whose length limits or DeliveryRules changed
	Resources bool     // the limits of a vhost or a user changed
	// Access is set if a user, a permission, an adoption or the AccessDefaults changed, or if a
	// vhost was deleted.
	Access bool
	Users  []string // the users that such a change concerns, in no order and possibly repeated
	// Restored is set if a backup was restored. The other fields omit its objects and users.
	Restored bool
	// Parameters is set if a parameter, or a federated object or one of its bindings, has changed.
	Parameters bool
	// Deadlines lists the modified queues that have any deadline, and the vhosts with a new one for MQTT.
	Deadlines []Deadlines
	Displaced []Displaced
	Events    Events
	Churn     QueueChurn // of this entry alone
	Deaths    Deaths
	// Suspect is set if the entry contained an Audit whose state hash differs from this node's.
	Suspect *Audit
	// Replaced is set if a restore or a repair replaced the whole state. Only Index and Term are
	// set with it.
	Replaced bool
}

// Observer is notified of each applied entry, in log order, on the goroutine that applies it and
// without the state lock held. Applied must not block. The observer owns the slices it receives,
// except that Results is recycled if it returns false.
type Observer interface{ Applied(Applied) (kept bool) }

// VhostInfo describes a virtual host.
type VhostInfo struct {
	Number uint64
	Name   string
}

// Governed describes the policies that apply to a queue or an exchange.
type Governed struct {
	Policy, OperatorPolicy string // policy names; empty if none applies
	Definition             []byte // effective settings, as a field table without its length prefix
	SecondPolicy           string // a queue's other user policy, if one of the two has only keys of work queues
}

// ExchangeInfo describes an exchange.
type ExchangeInfo struct {
	Number     uint64
	Vhost      string
	Name       string
	Type       string
	Durable    bool
	AutoDelete bool
	Internal   bool
	Arguments  []byte
	Duplicates uint64 // number of messages dropped as duplicates
	Governed
}

// QueueInfo describes a queue. Messages counts all live messages, including unacknowledged ones.
type QueueInfo struct {
	Number       uint64
	Vhost        string
	Name         string
	Durable      bool
	Exclusive    bool
	AutoDelete   bool
	Arguments    []byte
	Owner        Session
	Messages     uint64
	MessageBytes uint64 // total size of the bodies
	Limited      bool   // the queue has a length limit, so a Claim must reserve each delivery
	Claimed      uint64
	FirstLive    uint64 // sequence of the first live message, or Next if the queue is empty
	Next         uint64 // sequence that the next message will get
	Mark         uint64
	Suspicion    uint64 // messages up to this sequence may have been delivered in an earlier term
	HadConsumer  bool
	InUse        bool   // the replicated state records a consumer
	UnusedSince  int64  // time of the last use in Unix ms; 0 while in use
	Duplicates   uint64 // number of messages dropped as duplicates
	Governed
	Paused    bool   // see PauseQueue
	Scheduled uint64 // messages that are not due yet or wait for capacity; not among Messages

	hiddenEnds Preview
}

// BindingInfo describes a binding.
type BindingInfo struct {
	Vhost       string
	Source      string
	Kind        DestinationKind
	Destination string
	Key         string
	Arguments   []byte
}

// Message is a message as read from a queue. Callers must not modify its slices.
type Message = msgstore.Message

// Totals holds object counts and counters for the whole state.
type Totals struct {
	Vhosts, Exchanges, Queues, Bindings, Producers int
	Remembered                                     uint64 // values in deduplication windows
	Messages, MessageBytes                         uint64
	Waiting, WaitingBytes                          uint64 // delayed messages, not included in Messages
	IndexBytes, IndexPagedBytes                    uint64 // this node's message index, on the heap and paged to disk
	// Counters since the cluster was created.
	Published, Routed, Duplicates, Acknowledged, Rejected, Returned uint64
	Expired, DeadLettered, DeadUnrouted, OverDeliveryLimit          uint64
	Discarded, Moved, DroppedMaxLength, RefusedMaxLength            uint64
	RefusedMaxBytes                                                 uint64
	UploadBytes                                                     uint64 // current size of unpublished body parts
	Deduplicated                                                    uint64 // messages dropped by header deduplication
	Delayed, Released, ReleasedUnrouted, DelayedDiscarded           uint64

	Streams                            int    // included in Queues
	StreamMessages, StreamMessageBytes uint64 // included in Messages and MessageBytes
	StreamTrimmed                      uint64 // messages that the retention of streams has removed
}

// Machine is the replicated state machine. One goroutine calls Apply. All other methods are safe
// for concurrent use and observe the state between two entries.
type Machine struct {
	options Options
	root    *msgstore.Root // nil if messages are kept only in memory

	progress msgstore.RestoreProgress
	receiver msgstore.Receiver // used only by raftFSM.Receive

	applying sync.Mutex      // held across a state change and its notification, to keep them in order
	buffer   *entryBuffer    // entries applied during a state transfer (see Keep); guarded by applying
	mu       sync.RWMutex    // guards opaqueState and the fields up to it
	files    *msgstore.Files // message files in use; replaced together with the state
	bodies   msgstore.Entries
	hashes   hashRing
	failed   error  // the error that stopped Apply
	access   uint64 // see AccessVersion

	opaqueState any // a *state; see stateOf

	// estimating, with mu held for reading, allows routing. No other reader uses what routing writes.
	estimating sync.Mutex

	featureLevel atomic.Uint32 // copy of state.featureLevel, written with mu held

	watch      atomic.Pointer[Watch]
	dueHeaders atomic.Pointer[map[string]int] // immutable copy of the keys of state.dueHeaders, written with mu held

	exchangesVersion atomic.Uint64 // incremented when an exchange changes
	corruptReceived  atomic.Uint64 // see Corruption.Received
	ttlVersion       atomic.Uint64 // incremented when a queue's message TTL changes
	results          sync.Pool     // holds *[]Result; see Recycle
}

// stateOf returns the machine's state.
//
// Go compiles a generic type again in each package that can reach it through an imported type, even
// through private fields and the signatures of private methods. For the state's containers, that takes
// seconds. No field or method of an exported type may therefore mention the state or its objects.
// Short exported functions that use them are marked go:noinline for the same reason.
func stateOf(m *Machine) *state { return m.opaqueState.(*state) }

// New returns a machine that contains only the vhost "/" with its default and amq.* exchanges.
func New(o Options) *Machine {
	m := &Machine{options: o, root: msgstore.NewRoot(o.storeOptions()), opaqueState: genesis()}
	if m.root != nil {
		spool.RemoveFiles(o.Files, path.Join(o.Dir, spoolDir))
		m.files, m.failed = m.root.NewFiles()
	}
	return m
}

// Apply decodes and applies one log entry, skipping an index that was already applied. It returns
// an error for an unknown format version, an unknown opcode or malformed bytes; the node must then
// stop rather than diverge. It returns nil results if the observer did not keep them.
func (m *Machine) Apply(index, term uint64, entry []byte) ([]Result, error) {
	results, _, err := m.applyAt(index, term, entry, segment.Position{}, false)
	return results, err
}

// applyAt implements Apply and raftFSM.ApplyAt.
func (m *Machine) applyAt(index, term uint64, entry []byte, at segment.Position, cache bool) (_ []Result, retained bool, _ error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.buffer != nil { // may write a file during a repair, which has no effect on the state
		m.buffer.entries.Add(spool.Entry{Index: index, Term: term, Data: entry})
	}
	m.mu.Lock()
	s := stateOf(m)
	if m.failed != nil || index <= s.index {
		defer m.mu.Unlock()
		return nil, true, m.failed
	}
	churn, newTerm := s.churn, term != s.term
	if s.featureLevel < feature.LinkedSegments || m.files == nil {
		at = segment.Position{}
	}
	var cacheBytes uint64
	if cache {
		cacheBytes = m.bodyMemory() / entryCacheDivisor
	}
	m.bodies.Begin(index, entry, at)
	if w := m.watch.Load(); w != nil && w.Term == term {
		s.steps.watch = w
	}
	h, results, err := s.apply(index, term, entry, &m.bodies, &m.hashes, m.resultBuffer())
	s.steps.flush()
	s.steps.watch = nil
	retained = m.bodies.End(cacheBytes) || m.buffer != nil
	m.failed = err
	m.featureLevel.Store(uint32(s.featureLevel))
	if s.exchangesChanged {
		s.exchangesChanged = false
		m.exchangesVersion.Add(1)
	}
	if s.dueHeaders.changed || s.entry.restored {
		publishDueHeaders(m)
	}
	if s.ttlChanged {
		s.ttlChanged = false
		m.ttlVersion.Add(1)
	}
	if h.Term != term {
		h.Number = 0 // no proposal waits for a batch that was built in another term
	}
	e := &s.entry
	if newTerm || e.accessChanged || e.restored {
		m.access++
	}
	applied := Applied{Index: index, Term: term, Number: h.Number, Results: results, Steps: e.steps,
		Grown: e.grown, Deleted: e.deleted, Dying: e.died, Deadly: e.deadly, Overfull: e.overfull,
		Limited: e.limited, Resources: e.resourcesChanged, Access: e.accessChanged, Users: e.users,
		Parameters: e.parametersChanged, Suspect: e.suspect, Deadlines: e.deadlines, Events: s.events.recorded(),
		Churn: s.churn.since(churn), Deaths: e.deaths, Displaced: e.displaced, Restored: e.restored}
	if h.Term == term && h.Clock == s.clock {
		applied.Clock = h.Clock
	}
	m.mu.Unlock()
	if err == nil && m.options.Observer != nil && !m.options.Observer.Applied(applied) {
		m.Recycle(results)
		return nil, retained, nil
	}
	return results, retained, err
}

// Recycle returns an entry's results to the machine for reuse, which avoids most of Apply's
// allocations. The caller must not use them afterwards.
func (m *Machine) Recycle(results []Result) {
	if cap(results) == 0 {
		return
	}
	clear(results)
	results = results[:0]
	m.results.Put(&results)
}

func (m *Machine) resultBuffer() []Result {
	if r, ok := m.results.Get().(*[]Result); ok {
		return *r
	}
	return nil
}

// Options configures a Machine. The zero value keeps everything in memory, which suits tests.
type Options struct {
	Observer Observer
	// OnFatal is called when the state can no longer be trusted, and again for each later entry. It
	// must end the process. If it is nil, the machine panics.
	OnFatal func(error)
	// Files and Dir locate the message files. If either is unset, messages stay in memory.
	Files vfs.FS
	Dir   string
	// BodyMemory limits the bytes of message bodies that stay cached after they are written to
	// files. Zero means DefaultBodyMemory.
	BodyMemory int64
	// Memory limits the combined bytes of cached bodies and the message index. Zero means no limit.
	// As the index grows, the body cache shrinks, down to an eighth of BodyMemory.
	Memory int64
	// IndexMemoryMessages is the number of messages at the head of each queue whose index always
	// stays on the heap. The rest of the index is paged to disk and read on demand. Zero means
	// DefaultIndexMemoryMessages.
	IndexMemoryMessages int
	pageBytes           int // size of an index page; set only by tests
	// End is called, with locks held, when part of the index that was paged to disk cannot be read
	// back. It must end the process and not return. If it is nil, the machine panics.
	End func(error)
	// CollectRecords (default 2000) and CollectBytes (default 64 MiB) are the compaction
	// thresholds. A snapshot compacts a queue whose message files exceed either threshold, and any
	// single file larger than CollectBytes, if more than half of the contents belong to removed
	// messages.
	CollectRecords int
	CollectBytes   int64
	// Room returns the disk space available for compaction, in bytes, and whether the disk is so
	// full that smaller files should be compacted too. Nil means unlimited space.
	Room func() (bytes int64, short bool)
	// Free returns the free disk space in bytes. Replace fails early if the new state would not
	// fit. Nil means unlimited space.
	Free func() (uint64, error)
	// SnapshotIsUrgent reports whether the snapshot that is being written must finish as soon as it
	// can. Otherwise it pauses between its steps. Nil means always.
	SnapshotIsUrgent func() bool
}

// DefaultBodyMemory is the default of Options.BodyMemory.
const DefaultBodyMemory = 512 << 20

// DefaultIndexMemoryMessages is the default of Options.IndexMemoryMessages.
const DefaultIndexMemoryMessages = 1_000_000

// storeOptions returns the options that configure the message store.
func (o *Options) storeOptions() msgstore.Options {
	indexMemory := o.IndexMemoryMessages
	if indexMemory <= 0 {
		indexMemory = DefaultIndexMemoryMessages
	}
	return msgstore.Options{Files: o.Files, Dir: o.Dir, IndexMemoryMessages: indexMemory, PageBytes: o.pageBytes, End: o.End,
		CompactRecords: o.CollectRecords, CompactBytes: o.CollectBytes, Space: o.Room, Free: o.Free}
}

// bodyMemory returns the budget in bytes for cached bodies. The budget shrinks as the index grows,
// because both share Options.Memory. The caller must hold m.mu.
func (m *Machine) bodyMemory() uint64 {
	maxBytes := uint64(DefaultBodyMemory)
	if m.options.BodyMemory > 0 {
		maxBytes = uint64(m.options.BodyMemory)
	}
	if m.options.Memory <= 0 {
		return maxBytes
	}
	index := stateOf(m).memory.Index + stateOf(m).topologyMemory() + stateOf(m).annotations.Bytes() +
		stateOf(m).failures.Bytes() // none can be evicted
	minBytes := maxBytes / minBodyDivisor
	if total := uint64(m.options.Memory); index+minBytes < total {
		return min(maxBytes, total-index)
	}
	return minBytes
}

// minBodyDivisor sets the minimum body cache to BodyMemory / minBodyDivisor.
const minBodyDivisor = 8

// entryCacheDivisor limits the leader's cache of recent log entries to a share of the body cache.
const entryCacheDivisor = 4
