package msgstore

import (
	"cmp"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// Queue holds the messages of one queue in order of their sequence numbers, which start at 1 and
// are never reused. The zero value is an empty queue. The caller must synchronize access.
//
// Appending, looking up and removing a message take constant time, as does Next between
// neighbouring messages. Empty chunks of the index are freed. A message keeps the log entry that
// published it in memory until the next snapshot copies or evicts its content, so this memory is
// bounded by the log written between two snapshots.
type Queue struct {
	last       uint64        // last sequence number assigned
	chunks     []*chunk      // the message index, in sequence order; only the last chunk may be empty
	epoch      uint64        // incremented whenever a new point-in-time view is taken
	version    uint64        // incremented by each change
	count      uint64        // number of live messages
	bytes      uint64        // total body size of the live messages
	stored     uint64        // total record size of the messages, whether or not they are written yet
	stream     bool          // see MarkStream
	segment    uint64        // see KeepSegment
	totalBytes *Sizes        // of all queues that share this counter, or nil; see TrackBytes
	dying      dying         // messages awaiting dead-lettering
	levels     []*level      // non-default priority levels that have messages, ascending by code
	census     Census        // the live messages by how they are stored
	claims     claims        // messages reserved for or delivered to consumers
	expiring   expiryHeap    // chunks, ordered by their earliest per-message expiry
	ttl        queueTTL      // the queue's message TTL
	earlier    EarlierTTLs   // see KeepLongerTTL
	exempt     Run           // see ExemptFromTTL
	arrivals   Arrivals      // approximate arrival times, in case a TTL is set later
	schedule   *schedule     // due times of a delay queue's messages, used instead of expiring; else nil
	memory     uint64        // bytes of message contents in memory
	unwritten  uint64        // bytes of message contents that are not in a file yet
	large      uint64        // the part of unwritten that belongs to bodies above largeBody
	index      uint64        // heap bytes used by the chunks
	serial     uint64        // last value assigned to chunk.serial
	sum        uint64        // sum of the hash contributions of all messages
	viewed     *messagesView // the latest point-in-time view; nil after a change
	watch      *watch        // nil unless a message is watched
	trash      *Queue        // nil until a message is trashed; see trash.go
	unpaged    bool          // of a trash: it has received messages since the pager last visited it
	filling    uint64        // of a trash: 1 more than the index of the chunk that Trash has left unpacked, or 0
}

// contribution returns the amount that one message adds to its queue's hash sum.
func contribution(hash, sequence uint64, state uint32, times int64) uint64 {
	x := hash ^ sequence*0x9e3779b97f4a7c15 ^ uint64(state&^slotTransient)*0xd6e8feb86659fd93 ^ uint64(times)*0xa0761d6478bd642f
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Len returns the number of live messages.
func (q *Queue) Len() uint64 { return q.count }

// Bytes returns the total body size of the live messages.
func (q *Queue) Bytes() uint64 { return q.bytes }

// Last returns the last sequence assigned, or 0 if there is none.
func (q *Queue) Last() uint64 { return q.last }

// Digest folds all replicated state of the messages into the hash h, in constant time.
func (q *Queue) Digest(h uint64) uint64 {
	if last := q.arrivals.last; last.sequence != 0 {
		h = digest.Mix(digest.Mix(h, last.digest()), q.arrivals.sum)
	}
	t := q.Totals()
	return digest.Mix(digest.Mix(digest.Mix(h, t.Last), t.Live), t.Sum)
}

// Sizes is the size of messages. It is the same on every node.
type Sizes struct {
	Count  uint64
	Bodies uint64 // bytes
	Stored uint64 // see Queue.StoredBytes
}

// Plus returns the sum of two sizes.
func (s Sizes) Plus(o Sizes) Sizes {
	return Sizes{s.Count + o.Count, s.Bodies + o.Bodies, s.Stored + o.Stored}
}

// Minus returns the difference of two sizes, which may wrap around.
func (s Sizes) Minus(o Sizes) Sizes {
	return Sizes{s.Count - o.Count, s.Bodies - o.Bodies, s.Stored - o.Stored}
}

// TrackBytes adds the size of all messages, including those that await dead-lettering, to
// *total and keeps it up to date from then on. Several queues can thus share one exact total. It
// must be called at most once.
func (q *Queue) TrackBytes(total *Sizes) {
	q.totalBytes = total
	q.trackBytes(q.count+q.dying.count, q.bytes+q.dying.bytes, q.stored)
}

// Reset discards all messages and settings, and subtracts the messages' size from the total
// registered with TrackBytes.
func (q *Queue) Reset() {
	q.trackBytes(-q.count-q.dying.count, -q.bytes-q.dying.bytes, -q.stored)
	if q.watch != nil {
		for index, watched := range q.watch.sequences.chunks {
			q.reportRemoved(index, watched)
		}
	}
	*q = Queue{}
}

// NextSequence returns the sequence that the next appended message will get.
func (q *Queue) NextSequence() uint64 { return q.last + 1 }

// find returns the position in q.chunks of the chunk with the given index, or the position where it
// would be inserted.
func (q *Queue) find(index uint64) (int, bool) {
	n := len(q.chunks)
	if n == 0 || index < q.chunks[0].index {
		return 0, false
	}
	if index > q.chunks[n-1].index {
		return n, false
	}
	if guess := index - q.chunks[0].index; guess < uint64(n) && q.chunks[guess].index == index {
		return int(guess), true
	}
	if back := q.chunks[n-1].index - index; back < uint64(n) && q.chunks[n-1-int(back)].index == index {
		return n - 1 - int(back), true
	}
	at := sort.Search(n, func(i int) bool { return q.chunks[i].index >= index })
	return at, q.chunks[at].index == index
}

// at locates a live message: it is in q.chunks[where], at the given position. ok is false if there
// is no such live message.
func (q *Queue) at(sequence uint64) (where, position int, ok bool) {
	where, position, ok = q.slotOf(sequence)
	return where, position, ok && q.chunks[where].has(position)
}

// slotOf locates the slot for a sequence number, whether or not it holds a message: the slot is in
// q.chunks[where], at the given position. ok is false if the chunk does not exist.
func (q *Queue) slotOf(sequence uint64) (where, position int, ok bool) {
	if sequence == 0 || sequence > q.last {
		return 0, 0, false
	}
	where, ok = q.find((sequence - 1) / chunkSlots)
	return where, int((sequence - 1) % chunkSlots), ok
}

// own returns q.chunks[where] for modification, copying the chunk first if a snapshot may share it.
func (q *Queue) own(where int) *chunk {
	q.viewed = nil
	c := q.chunks[where]
	if c.epoch == q.epoch {
		return c
	}
	return q.copyChunk(where, make([]slot, 0, cap(c.slots)))
}

// copyChunk replaces q.chunks[where] with a copy, whose slots it appends to into.
func (q *Queue) copyChunk(where int, into []slot) *chunk {
	c := q.chunks[where]
	copied := *c
	if c.packed == nil {
		copied.slots = append(into, c.slots...)
	}
	copied.arrived, copied.expires, copied.deferred = slices.Clone(c.arrived), slices.Clone(c.expires), slices.Clone(c.deferred)
	q.replace(where, &copied)
	return &copied
}

// writable returns q.chunks[where] ready for its slots to be modified: unpacked, and not shared
// with any snapshot.
func (q *Queue) writable(where int) *chunk {
	if q.chunks[where].packed != nil {
		q.unpack(where)
	}
	return q.own(where)
}

// replace sets q.chunks[where] to c, which must not be shared with a snapshot.
func (q *Queue) replace(where int, c *chunk) {
	q.viewed = nil
	q.serial++
	c.epoch, c.serial = q.epoch, q.serial
	q.index += c.heapBytes() - q.chunks[where].heapBytes()
	q.chunks[where] = c
}

// Enqueue adds a message that arrives at time now to the priority level with the given code, and
// returns its sequence number. expires is the expiry time from the message's own TTL (see
// Message.Expires), or 0.
func (q *Queue) Enqueue(code uint8, c *Content, now, expires int64) uint64 {
	return q.appendIn(code, c, q.noteArrival(now), expires)
}

// Append adds a message at the default priority without recording its arrival time, and returns its
// sequence number. expires is its expiry time (see Message.Expires), or 0.
func (q *Queue) Append(c *Content, expires int64) uint64 { return q.appendIn(0, c, 0, expires) }

// appendIn adds a message to the priority level with the given code. arrived is the arrival time to
// store with the message, as returned by noteArrival.
func (q *Queue) appendIn(code uint8, c *Content, arrived, expires int64) uint64 {
	s := slot{content: c, hash: c.Hash, body: uint32(c.BodySize()), state: uint32(code) << slotPriority}
	if c.Transient {
		s.state |= slotTransient
	}
	q.last++
	q.put(q.last, s, arrived, expires)
	return q.last
}

// put adds a message with a sequence number above all existing ones. The caller must update q.last.
func (q *Queue) put(sequence uint64, s slot, arrived, expires int64) {
	index, n := (sequence-1)/chunkSlots, len(q.chunks)
	if n == 0 || q.chunks[n-1].index != index {
		if n > 0 && q.chunks[n-1].count == 0 {
			q.drop(n - 1)
			n--
		}
		q.insert(n, index)
		n++
	}
	q.place(q.writable(n-1), sequence, s, arrived, expires)
}

// insert creates an empty chunk with the given chunk index and inserts it at q.chunks[where].
func (q *Queue) insert(where int, index uint64) {
	q.serial++
	c := &chunk{index: index, epoch: q.epoch, serial: q.serial}
	q.chunks = slices.Insert(q.chunks, where, c)
	q.index += c.heapBytes()
}

// place stores a message in the chunk c and updates all totals. The chunk must be unpacked and not
// shared with a snapshot.
func (q *Queue) place(c *chunk, sequence uint64, s slot, arrived, expires int64) {
	position := int(sequence - c.first())
	if position >= len(c.slots) {
		q.extend(c, position+1)
	}
	if s.file == 0 {
		s.length = s.content.recordBytes(levelCode(s.state), arrived, expires)
	}
	q.stored += uint64(s.length)
	c.slots[position] = s
	if s.state&slotDying != 0 {
		c.dying.add(position)
		q.dying.add(sequence, s.body)
	} else {
		c.live.add(position)
		q.addToLevel(c, position, s.state)
		q.count++
		q.bytes += uint64(s.body)
		q.census.add(&s, 1)
		if s.state&slotClaimed != 0 {
			q.claims.add(c, position, s.body)
		}
	}
	if arrived != 0 {
		c.arrived = q.setTime(c.arrived, position, arrived)
	}
	if expires != 0 {
		q.expireAt(c, position, expires)
	}
	q.trackBytes(1, uint64(s.body), uint64(s.length))
	c.count++
	if s.content != nil {
		c.cached++
		q.memory += s.size()
	}
	if s.file == 0 {
		c.unwritten++
		q.countUnwritten(&s, 1)
	}
	if s.changed() {
		c.changed++
	}
	q.version++
	q.sum += contribution(s.hash, sequence, s.state, c.times(position))
}

// setTime stores a value in one of a chunk's time slices and returns the slice, growing it if
// necessary.
func (q *Queue) setTime(times []int64, position int, at int64) []int64 {
	if len(times) <= position {
		q.index -= 8 * uint64(cap(times))
		times = append(times, make([]int64, min(max(position+1, 2*len(times)), chunkSlots)-len(times))...)
		q.index += 8 * uint64(cap(times))
	}
	times[position] = at
	return times
}

// trackBytes adds a delta, which may wrap around, to the total registered with TrackBytes.
func (q *Queue) trackBytes(count, bodies, stored uint64) {
	if q.totalBytes != nil {
		q.totalBytes.Count += count
		q.totalBytes.Bodies += bodies
		q.totalBytes.Stored += stored
	}
}

// extend grows the chunk to n slots.
func (q *Queue) extend(c *chunk, n int) {
	if n > cap(c.slots) {
		capacity := min(max(n, 4, 2*len(c.slots)), chunkSlots)
		if len(q.chunks) > 1 { // a long queue will fill the chunk
			capacity = chunkSlots
		}
		q.index -= c.heapBytes()
		c.slots = append(make([]slot, 0, capacity), c.slots...)
		q.index += c.heapBytes()
	}
	c.slots = c.slots[:n]
}

// Next returns the lowest sequence number of a live message that is at least from.
func (q *Queue) Next(from uint64) (uint64, bool) {
	from = max(from, 1)
	if from > q.last {
		return 0, false
	}
	where, exact := q.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(q.chunks); where++ {
		if i := q.chunks[where].from(position); i >= 0 {
			return q.chunks[where].first() + uint64(i), true
		}
		position = 0
	}
	return 0, false
}

// First returns the sequence number of the first live message.
func (q *Queue) First() (uint64, bool) { return q.Next(1) }

// state returns the slot state of a live message, or 0 if the message is not live.
func (q *Queue) state(sequence uint64) uint32 {
	where, position, ok := q.at(sequence)
	if !ok {
		return 0
	}
	if c := q.chunks[where]; c.packed == nil {
		return c.slots[position].state
	}
	var cache SlotCache
	return cache.slots(q.chunks[where])[position].state
}

// IsTransient reports whether a live message is transient, which means that it is dropped when the
// whole cluster restarts. Reusing cache across calls avoids unpacking the same part of the index
// repeatedly.
func (q *Queue) IsTransient(cache *SlotCache, sequence uint64) bool {
	where, position, ok := q.at(sequence)
	return ok && cache.slots(q.chunks[where])[position].state&slotTransient != 0
}

// Deliveries returns the delivery count of a live message.
func (q *Queue) Deliveries(sequence uint64) uint32 { return q.state(sequence) & maxDeliveryCount }

// DeliveryCounts stores in counts[i] the delivery count of sequences[i], if that message is live.
// It unpacks each part of the index once, whatever the order of the sequences.
func (q *Queue) DeliveryCounts(sequences []uint64, counts []int64) {
	order := make([]int, len(sequences))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(sequences[a], sequences[b]) })
	var cache SlotCache
	for _, i := range order {
		if where, position, ok := q.at(sequences[i]); ok {
			counts[i] = int64(cache.slots(q.chunks[where])[position].deliveries())
		}
	}
}

// CountDelivery increments the delivery count of a message. It returns false if the message is not
// live. At its maximum the count stays unchanged or, with cycle, repeats its last deliveryCycle
// values.
func (q *Queue) CountDelivery(sequence uint64, cycle bool) bool {
	where, position, ok := q.at(sequence)
	if !ok {
		return false
	}
	c := q.writable(where)
	s := &c.slots[position]
	q.version++
	if s.deliveries() < maxDeliveryCount {
		q.setState(c, position, s.state+1)
	} else if cycle {
		q.setState(c, position, s.state+1-deliveryCycle)
	}
	return true
}

// Postpone makes a message undeliverable until the time at, in Unix ms. The message may be live or
// awaiting dead-lettering.
func (q *Queue) Postpone(sequence uint64, at int64) {
	where, position, ok := q.slotOf(sequence)
	if !ok || !q.chunks[where].contains(position) {
		return
	}
	c := q.writable(where)
	q.version++
	s := &c.slots[position]
	q.sum -= contribution(s.hash, sequence, s.state, c.times(position))
	c.deferred = q.setTime(c.deferred, position, at)
	if !s.changed() {
		c.changed++
	}
	s.state |= slotDeferred
	q.sum += contribution(s.hash, sequence, s.state, c.times(position))
}

// setState changes a slot's state and updates the queue's hash. The chunk must be unpacked and not
// shared with a snapshot.
func (q *Queue) setState(c *chunk, position int, state uint32) {
	s, sequence, times := &c.slots[position], c.first()+uint64(position), c.times(position)
	q.sum -= contribution(s.hash, sequence, s.state, times)
	if !s.changed() {
		c.changed++
	}
	s.state = state
	if !s.changed() {
		c.changed--
	}
	q.sum += contribution(s.hash, sequence, s.state, times)
}

// drop frees the empty chunk q.chunks[where].
func (q *Queue) drop(where int) {
	q.index -= q.chunks[where].heapBytes()
	if where == 0 {
		q.chunks[0] = nil
		q.chunks = q.chunks[1:]
		return
	}
	q.chunks = slices.Delete(q.chunks, where, where+1)
}

// CountLive returns the number of live messages in the given sequence ranges, which must be
// ascending and disjoint. Its cost is proportional to the number of chunks that the ranges cover.
func (q *Queue) CountLive(runs []Run) uint64 {
	var total uint64
	for _, r := range runs {
		if r.From == 0 {
			r.From = 1
		}
		r.To = min(r.To, q.last)
		if r.From > r.To {
			continue
		}
		where, _ := q.find((r.From - 1) / chunkSlots)
		for ; where < len(q.chunks) && q.chunks[where].first() <= r.To; where++ {
			total += q.chunks[where].liveBetween(r)
		}
	}
	return total
}
