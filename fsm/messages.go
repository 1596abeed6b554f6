package fsm

import (
	"math/bits"
	"slices"
	"sort"
	"unsafe"

	"github.com/warrenmq/warren/fsm/store"
)

// Content is the immutable part of a message. Several queues may share one Content. Until the
// message is written to a file, its slices alias the log entry that published it.
type Content struct {
	Exchange, RoutingKey string
	Properties, Body     []byte
	Hash                 uint64    // result of Digest, computed once (rule 15)
	ID                   [2]uint64 // log index and position in the entry
	Transient            bool      // dropped at a cold start (rule 13)
	Deaths               uint8     // number of leading x-death entries written by the broker
}

// chunkSlots is the number of sequences that one chunk covers. It is small enough that
// copy-on-write after a snapshot takes about a microsecond, and large enough that a million
// messages need only a few thousand chunks.
const chunkSlots = 256

// slot is the index entry of one message, whose content is in memory, in a file, or both. A new
// field must also be added to chunk.pack.
type slot struct {
	content *Content // nil if the content is only in a file
	hash    uint64   // Content.Hash, retained after the content is evicted
	offset  uint64   // offset of the record in the file
	file    uint32   // message file number; 0 if not written yet
	length  uint32   // record size in bytes, including its header
	body    uint32   // body size in bytes
	state   uint32   // delivery count and slot* flags
}

// The layout of slot.state.
const (
	maxDeliveryCount = 1<<18 - 1 // the delivery count saturates here
	slotClaimed      = 1 << 18   // claimed for delivery from a length-limited queue (rule 3)
	slotDeferred     = 1 << 19   // has a retry delay
	slotPriority     = 20        // shift of the eight-bit level code
	slotDying        = 1 << 28   // awaits dead-lettering; the next two bits hold the reason
	slotReason       = 29
	slotTransient    = 1 << 31

	slotFixed = slotTransient | 0xff<<slotPriority // immutable bits, stored in the file record
)

func (s *slot) deliveries() uint32 { return s.state & maxDeliveryCount }

// contentBytes estimates the memory overhead of a Content beyond its body and properties: the
// struct itself plus the rest of its log entry or its copied strings. It dominates for small
// messages.
const contentBytes = 160

// changed reports whether the slot has mutable state that the manifest must record.
func (s *slot) changed() bool { return s.state&^slotFixed != 0 }

// size returns the bytes of memory used by the slot's content.
func (s *slot) size() uint64 {
	if s.content == nil {
		return 0
	}
	return contentBytes + uint64(len(s.content.Body)+len(s.content.Properties))
}

// chunk holds the messages of chunkSlots consecutive sequences. A chunk whose epoch is older than
// its queue's may be shared with a snapshot and must be copied before it is modified. All times are
// batch clock values in ms.
type chunk struct {
	index       uint64 // the first sequence is index*chunkSlots + 1
	epoch       uint64
	serial      uint64      // unique among the queue's chunks and their copies
	live        slotSet     // positions of live messages
	dying       slotSet     // positions of messages awaiting dead-lettering
	leveled     slotSet     // live messages outside the default priority level
	count       int         // number of live and dying messages
	unwritten   int         // messages not yet written to a file
	changed     int         // messages for which slot.changed is true
	cached      int         // messages whose content is in memory
	slots       []slot      // removed messages have zero slots; nil while packed
	packed      []byte      // immutable packed form of slots, or nil
	page        *store.Page // the page that holds packed; nil if packed is on the heap
	sum         uint32      // checksum of packed, if it is in a page
	packedSlots slotSet     // positions encoded in packed
	width       int         // length of slots when unpacked
	arrived     []int64     // arrival times, negated under a queue TTL of 0; 0 defers to Queue.arrivals
	expires     []int64     // per-message expiry times; 0 means never; allocated on demand
	soonest     int64       // lower bound on expires; 0 if no message expires
	deferred    []int64     // earliest redelivery times; allocated on demand
}

func (c *chunk) first() uint64 { return c.index*chunkSlots + 1 }

// has reports whether position i holds a live message.
func (c *chunk) has(i int) bool { return c.live.has(i) }

// contains reports whether position i holds a live or dying message.
func (c *chunk) contains(i int) bool { return c.live.has(i) || c.dying.has(i) }

// from returns the first live position at or after i, or -1.
func (c *chunk) from(i int) int { return c.live.from(i) }

// after returns the first live position after i, or -1.
func (c *chunk) after(i int) int { return c.live.from(i + 1) }

// occupied returns the positions of the live and dying messages.
func (c *chunk) occupied() slotSet { return c.live.or(c.dying) }

// arrivedAt returns the arrival time stored for position i, or 0. See chunk.arrived.
func (c *chunk) arrivedAt(i int) int64 {
	if i >= len(c.arrived) {
		return 0
	}
	return c.arrived[i]
}

// expiresAt returns the expiry time that position i has from its per-message TTL, or 0 for never.
func (c *chunk) expiresAt(i int) int64 {
	if i >= len(c.expires) {
		return 0
	}
	return c.expires[i]
}

// Queue holds the messages of one queue in sequence order. Sequences start at 1 and are never
// reused. The zero value is an empty queue. The caller must synchronize access.
//
// Appending, looking up and removing a message take constant time, as does Next between
// neighbouring messages. Empty chunks are freed. A message pins the log entry that published it
// until the next snapshot copies or evicts its content, so pinned memory is bounded by the log
// written between two snapshots.
type Queue struct {
	last       uint64        // last sequence assigned
	chunks     []*chunk      // ascending by index; only the last may be empty
	epoch      uint64        // incremented by each view
	version    uint64        // incremented by each change
	count      uint64        // number of live messages
	bytes      uint64        // total body size of the live messages
	totalBytes *uint64       // external total of live and dying body bytes, or nil; see TrackBytes
	dying      dying         // messages awaiting dead-lettering
	levels     []*level      // ascending by code; no level is empty
	claims     claims        // messages claimed for delivery
	expiring   expiryHeap    // chunks, ordered by their earliest per-message expiry
	ttl        queueTTL      // the queue's message TTL
	arrivals   Arrivals      // approximate arrival times, in case a TTL is set later
	schedule   *schedule     // replaces expiring in a delay queue
	memory     uint64        // bytes of contents in memory
	unwritten  uint64        // the part of memory that is not in a file yet
	index      uint64        // heap bytes used by the chunks
	serial     uint64        // last serial assigned to a chunk
	sum        uint64        // sum of contribution over live and dying messages
	viewed     *messagesView // cached view; nil after a change
}

// contribution returns the amount that one message adds to its queue's hash sum.
func contribution(hash, sequence uint64, state uint32, times int64) uint64 {
	x := hash ^ sequence*0x9e3779b97f4a7c15 ^ uint64(state&^slotTransient)*0xd6e8feb86659fd93 ^ uint64(times)*0xa0761d6478bd642f
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// NextSequence returns the sequence that the next appended message will get.
func (m *Queue) NextSequence() uint64 { return m.last + 1 }

// find returns the position in m.chunks of the chunk with the given index, or the position where it
// would be inserted.
func (m *Queue) find(index uint64) (int, bool) {
	n := len(m.chunks)
	if n == 0 || index < m.chunks[0].index {
		return 0, false
	}
	if index > m.chunks[n-1].index {
		return n, false
	}
	if guess := index - m.chunks[0].index; guess < uint64(n) && m.chunks[guess].index == index {
		return int(guess), true
	}
	if back := m.chunks[n-1].index - index; back < uint64(n) && m.chunks[n-1-int(back)].index == index {
		return n - 1 - int(back), true
	}
	at := sort.Search(n, func(i int) bool { return m.chunks[i].index >= index })
	return at, m.chunks[at].index == index
}

// at returns the chunk position and slot position of a message. ok is false unless the message is
// live.
func (m *Queue) at(sequence uint64) (where, position int, ok bool) {
	where, position, ok = m.slotOf(sequence)
	return where, position, ok && m.chunks[where].has(position)
}

// slotOf returns the chunk position and slot position for a sequence, whether or not the slot is
// occupied. ok is false if the chunk does not exist.
func (m *Queue) slotOf(sequence uint64) (where, position int, ok bool) {
	if sequence == 0 || sequence > m.last {
		return 0, 0, false
	}
	where, ok = m.find((sequence - 1) / chunkSlots)
	return where, int((sequence - 1) % chunkSlots), ok
}

// own returns the chunk at where, copying it first if a view may share it.
func (m *Queue) own(where int) *chunk {
	m.viewed = nil
	c := m.chunks[where]
	if c.epoch == m.epoch {
		return c
	}
	copied := *c
	if c.packed == nil {
		copied.slots = append(make([]slot, 0, cap(c.slots)), c.slots...)
	}
	copied.arrived, copied.expires, copied.deferred = slices.Clone(c.arrived), slices.Clone(c.expires), slices.Clone(c.deferred)
	m.replace(where, &copied)
	return &copied
}

// writable is like own, but also unpacks the chunk so that its slots can be modified.
func (m *Queue) writable(where int) *chunk {
	if m.chunks[where].packed != nil {
		m.unpack(where)
	}
	return m.own(where)
}

// replace installs the unshared chunk c at position where.
func (m *Queue) replace(where int, c *chunk) {
	m.viewed = nil
	m.serial++
	c.epoch, c.serial = m.epoch, m.serial
	m.index += c.heapBytes() - m.chunks[where].heapBytes()
	m.chunks[where] = c
}

// chunkBytes is the memory overhead of a chunk, excluding its slots.
const chunkBytes = 352

// heapBytes returns the heap memory that the chunk uses, excluding message contents.
func (c *chunk) heapBytes() uint64 {
	heap := len(c.packed)
	if c.page != nil {
		heap = 0
	}
	return chunkBytes + uint64(cap(c.slots))*uint64(unsafe.Sizeof(slot{})) + uint64(heap) + 8*uint64(cap(c.arrived)+cap(c.expires)+cap(c.deferred))
}

// Append adds a message at the default priority without recording its arrival time, and returns its
// sequence. expires is its Message.Expires value.
func (m *Queue) Append(c *Content, expires int64) uint64 { return m.appendIn(0, c, 0, expires) }

// appendIn adds a message to the level with the given code. arrived is the result of noteArrival.
func (m *Queue) appendIn(code uint8, c *Content, arrived, expires int64) uint64 {
	s := slot{content: c, hash: c.Hash, body: uint32(len(c.Body)), state: uint32(code) << slotPriority}
	if c.Transient {
		s.state |= slotTransient
	}
	m.last++
	m.put(m.last, s, arrived, expires)
	return m.last
}

// put adds a message at a sequence above all existing ones. The caller must update m.last.
func (m *Queue) put(sequence uint64, s slot, arrived, expires int64) {
	index, n := (sequence-1)/chunkSlots, len(m.chunks)
	if n == 0 || m.chunks[n-1].index != index {
		if n > 0 && m.chunks[n-1].count == 0 {
			m.drop(n - 1)
			n--
		}
		m.insert(n, index)
		n++
	}
	m.place(m.writable(n-1), sequence, s, arrived, expires)
}

// insert creates an empty chunk with the given index at position where.
func (m *Queue) insert(where int, index uint64) {
	m.serial++
	c := &chunk{index: index, epoch: m.epoch, serial: m.serial}
	m.chunks = slices.Insert(m.chunks, where, c)
	m.index += c.heapBytes()
}

// place stores a live or dying message in the writable chunk c and updates all totals.
func (m *Queue) place(c *chunk, sequence uint64, s slot, arrived, expires int64) {
	position := int(sequence - c.first())
	if position >= len(c.slots) {
		m.extend(c, position+1)
	}
	c.slots[position] = s
	if s.state&slotDying != 0 {
		c.dying.add(position)
		m.dying.add(sequence, s.body)
	} else {
		c.live.add(position)
		m.addToLevel(c, position, s.state)
		m.count++
		m.bytes += uint64(s.body)
		if s.state&slotClaimed != 0 {
			m.claims.add(c, position, s.body)
		}
	}
	if arrived != 0 {
		c.arrived = m.setTime(c.arrived, position, arrived)
	}
	if expires != 0 {
		m.expireAt(c, position, expires)
	}
	m.trackBytes(uint64(s.body))
	c.count++
	if s.content != nil {
		c.cached++
		m.memory += s.size()
	}
	if s.file == 0 {
		c.unwritten++
		m.unwritten += s.size()
	}
	if s.changed() {
		c.changed++
	}
	m.version++
	m.sum += contribution(s.hash, sequence, s.state, c.times(position))
}

// setTime stores a value in one of a chunk's time slices and returns the slice, growing it if
// necessary.
func (m *Queue) setTime(times []int64, position int, at int64) []int64 {
	if len(times) <= position {
		m.index -= 8 * uint64(cap(times))
		times = append(times, make([]int64, min(max(position+1, 2*len(times)), chunkSlots)-len(times))...)
		m.index += 8 * uint64(cap(times))
	}
	times[position] = at
	return times
}

// trackBytes adds a delta, which may wrap around, to the total registered with TrackBytes.
func (m *Queue) trackBytes(by uint64) {
	if m.totalBytes != nil {
		*m.totalBytes += by
	}
}

// extend grows the chunk to n slots.
func (m *Queue) extend(c *chunk, n int) {
	if n > cap(c.slots) {
		capacity := min(max(n, 4, 2*len(c.slots)), chunkSlots)
		if len(m.chunks) > 1 { // a long queue will fill the chunk
			capacity = chunkSlots
		}
		m.index -= c.heapBytes()
		c.slots = append(make([]slot, 0, capacity), c.slots...)
		m.index += c.heapBytes()
	}
	c.slots = c.slots[:n]
}

// Next returns the first live sequence that is at least from.
func (m *Queue) Next(from uint64) (uint64, bool) {
	from = max(from, 1)
	if from > m.last {
		return 0, false
	}
	where, exact := m.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(m.chunks); where++ {
		if i := m.chunks[where].from(position); i >= 0 {
			return m.chunks[where].first() + uint64(i), true
		}
		position = 0
	}
	return 0, false
}

// First returns the first live sequence.
func (m *Queue) First() (uint64, bool) { return m.Next(1) }

// state returns the slot state of a live message, or 0 if the message is not live.
func (m *Queue) state(sequence uint64) uint32 {
	where, position, ok := m.at(sequence)
	if !ok {
		return 0
	}
	if c := m.chunks[where]; c.packed == nil {
		return c.slots[position].state
	}
	var cache SlotCache
	return cache.slots(m.chunks[where])[position].state
}

// IsTransient reports whether a live message is dropped at a cold start. Reusing cache across calls
// avoids unpacking the same part of the index repeatedly.
func (m *Queue) IsTransient(cache *SlotCache, sequence uint64) bool {
	where, position, ok := m.at(sequence)
	return ok && cache.slots(m.chunks[where])[position].state&slotTransient != 0
}

// Deliveries returns the delivery count of a live message.
func (m *Queue) Deliveries(sequence uint64) uint32 { return m.state(sequence) & maxDeliveryCount }

// CountDelivery increments the delivery count of a message. It returns false if the message is not
// live.
func (m *Queue) CountDelivery(sequence uint64) bool {
	where, position, ok := m.at(sequence)
	if !ok {
		return false
	}
	c := m.writable(where)
	s := &c.slots[position]
	m.version++
	if s.deliveries() == maxDeliveryCount {
		return true
	}
	m.setState(c, position, s.state+1)
	return true
}

// setState changes a slot's state and updates the hash sum. The chunk must be writable.
func (m *Queue) setState(c *chunk, position int, state uint32) {
	s, sequence, times := &c.slots[position], c.first()+uint64(position), c.times(position)
	m.sum -= contribution(s.hash, sequence, s.state, times)
	if !s.changed() {
		c.changed++
	}
	s.state = state
	if !s.changed() {
		c.changed--
	}
	m.sum += contribution(s.hash, sequence, s.state, times)
}

// Remove removes a message. It returns false if the message is not live.
func (m *Queue) Remove(sequence uint64) bool {
	where, position, ok := m.at(sequence)
	if !ok {
		return false
	}
	var one slotSet
	one.add(position)
	m.removeFrom(where, one)
	return true
}

// drop frees the empty chunk at position where.
func (m *Queue) drop(where int) {
	m.index -= m.chunks[where].heapBytes()
	if where == 0 {
		m.chunks[0] = nil
		m.chunks = m.chunks[1:]
		return
	}
	m.chunks = slices.Delete(m.chunks, where, where+1)
}

// CountLive returns the number of live messages in ascending, disjoint runs. Its cost is
// proportional to the chunks that the runs cover.
func (m *Queue) CountLive(runs []Run) uint64 {
	var total uint64
	for _, r := range runs {
		if r.From == 0 {
			r.From = 1
		}
		r.To = min(r.To, m.last)
		if r.From > r.To {
			continue
		}
		where, _ := m.find((r.From - 1) / chunkSlots)
		for ; where < len(m.chunks) && m.chunks[where].first() <= r.To; where++ {
			total += m.chunks[where].liveBetween(r)
		}
	}
	return total
}

// liveBetween returns the number of the chunk's live messages within r.
func (c *chunk) liveBetween(r Run) (total uint64) {
	covered, _ := within([]Run{r}, c.first())
	for w, live := range c.live {
		total += uint64(bits.OnesCount64(live & covered[w]))
	}
	return total
}

// copyTo sets the fields of msg that come from the content.
func (c *Content) copyTo(msg *Message) {
	msg.Exchange, msg.RoutingKey = c.Exchange, c.RoutingKey
	msg.Properties, msg.Body, msg.ID, msg.Deaths = c.Properties, c.Body, c.ID, c.Deaths
}

// messagesView is a point-in-time view of a queue's messages. Any goroutine may read it without a
// lock.
type messagesView struct {
	last, version, count, bytes, sum uint64 // count and bytes include dying messages
	chunks                           []*chunk
}

// view returns a point-in-time view at the cost of one pointer per chunk, or for free if nothing
// changed since the last view. Later modifications copy the chunks they touch.
func (m *Queue) view() messagesView {
	if m.viewed != nil {
		return *m.viewed
	}
	m.epoch++
	if m.count+m.dying.count == 0 {
		m.chunks, m.index = nil, 0
	}
	m.viewed = &messagesView{last: m.last, version: m.version, count: m.count + m.dying.count, bytes: m.bytes + m.dying.bytes, sum: m.sum,
		chunks: slices.Clone(m.chunks)}
	return *m.viewed
}

// all calls yield for each live and dying message of the view, in order, until yield returns false.
func (v *messagesView) all(yield func(c *chunk, position int, s *slot) bool) {
	var cache SlotCache
	for _, c := range v.chunks {
		slots := cache.slots(c)
		for w, word := range c.occupied() {
			for word != 0 {
				i := w*64 + bits.TrailingZeros64(word)
				word &= word - 1
				if !yield(c, i, &slots[i]) {
					return
				}
			}
		}
	}
}
