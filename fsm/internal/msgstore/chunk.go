package msgstore

import (
	"math/bits"
	"unsafe"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/store"
)

// chunkSlots is the number of sequence numbers that one chunk of a queue's index covers. It is
// small enough that copying a chunk after a snapshot takes about a microsecond, and large enough
// that a million messages need only a few thousand chunks.
const chunkSlots = 256

// slot is the index entry of one message, whose content is in memory, in a file, or both. A new
// field must also be added to chunk.pack.
type slot struct {
	content *Content // nil if the content is only in a file
	hash    uint64   // Content.Hash, retained after the content is evicted
	offset  uint64   // offset of the record in the file
	file    uint32   // message file number; 0 if not written yet
	length  uint32   // size in bytes of the whole record, with its header and body; the same on every node
	body    uint32   // body size in bytes
	state   uint32   // delivery count and slot* flags
	segment uint32   // the linked segment to which the record refers; 0 if the record holds the body
}

// The layout of slot.state.
const (
	maxDeliveryCount = 1<<18 - 1 // the highest delivery count
	deliveryCycle    = 1 << 16   // see Queue.CountDelivery
	slotClaimed      = 1 << 18   // reserved for or delivered to a consumer of a length-limited queue (rule 3)
	slotDeferred     = 1 << 19   // the message has a retry delay
	slotPriority     = 20        // bit offset of the eight-bit code of the message's priority level
	slotDying        = 1 << 28   // awaits dead-lettering; the next two bits hold the reason
	slotReason       = 29
	slotTransient    = 1 << 31

	slotFixed = slotTransient | 0xff<<slotPriority // immutable bits, stored in the file record
)

// fixedState returns the immutable bits of a slot's state.
func fixedState(level uint8, transient bool) uint32 {
	state := uint32(level) << slotPriority
	if transient {
		state |= slotTransient
	}
	return state
}

func (s *slot) deliveries() uint32 { return s.state & maxDeliveryCount }

func (s *slot) status() Status {
	return Status{
		Dying:     s.state&slotDying != 0,
		Reason:    uint8(s.state >> slotReason & 3),
		Claimed:   s.state&slotClaimed != 0,
		Deferred:  s.state&slotDeferred != 0,
		LevelCode: levelCode(s.state),
	}
}

// changed reports whether the message has state that its immutable file record cannot hold, such as
// a delivery count. The snapshot manifest must record that state.
func (s *slot) changed() bool { return s.state&^slotFixed != 0 }

// size returns the bytes of memory used by the slot's content.
func (s *slot) size() uint64 {
	if s.content == nil {
		return 0
	}
	return s.content.MemorySize()
}

// inMemory reports whether the slot's content, including the body, is in memory.
func (s *slot) inMemory() bool { return s.content != nil && s.content.logged.entry == nil }

// omitted returns how much shorter than s.length the stored record is.
func (s *slot) omitted() uint32 {
	if s.segment == 0 {
		return 0
	}
	return s.body - store.ReferenceBytes
}

// extent returns the range of the stored record in its file.
func (s *slot) extent() store.Extent {
	return store.Extent{From: int64(s.offset), To: int64(s.offset) + int64(s.length-s.omitted())}
}

// moveTo points the slot at a stored record.
func (s *slot) moveTo(p location) {
	s.file, s.offset, s.segment = p.file, uint64(p.offset), p.segment
	s.length = p.length + s.omitted()
}

// listedBytes returns what the message counts towards the size limit of a list: its body, and the
// rest of its record beyond 4 KiB, which the limit on the number of messages covers.
func (s *slot) listedBytes() int { return max(int(s.body), int(s.length)-4<<10) }

// chunk is the part of a queue's index that covers chunkSlots consecutive sequence numbers. A chunk
// whose epoch is older than its queue's may be shared with a snapshot and must be copied before it
// is modified. All times are in Unix ms.
type chunk struct {
	index       uint64 // chunk number; its first sequence number is index*chunkSlots + 1
	epoch       uint64
	serial      uint64      // ID that is unique among the queue's chunks and their copies; 0 in a joined view
	live        slotSet     // positions of the messages that consumers can receive
	dying       slotSet     // positions of messages awaiting dead-lettering
	leveled     slotSet     // positions of the live messages with a non-default priority
	count       int         // number of messages, including those awaiting dead-lettering
	unwritten   int         // number of messages not yet written to a file
	changed     int         // number of messages with mutable state, such as a delivery count
	cached      int         // number of messages whose content is in memory
	slots       []slot      // one per message, zero if it was removed; nil while the chunk is packed
	packed      []byte      // compact, immutable encoding of slots; nil unless the chunk is packed
	page        *store.Page // the memory-mapped page that holds packed; nil if packed is on the heap
	sum         uint32      // checksum of packed; set only if page is not nil
	packedSlots slotSet     // positions of the slots that are encoded in packed
	width       int         // length that slots had before the chunk was packed
	arrived     []int64     // arrival times, negated if the queue's TTL was 0; 0 means see Queue.arrivals
	packedTimes packedTimes // replaces arrived while the chunk is packed, if it is not nil
	expires     []int64     // per-message expiry times; 0 means never; allocated on demand
	soonest     int64       // no time in expires is earlier than this; 0 if no message expires
	deferred    []int64     // earliest redelivery times; allocated on demand
}

func (c *chunk) first() uint64 { return c.index*chunkSlots + 1 }

// has reports whether position i holds a live message.
func (c *chunk) has(i int) bool { return c.live.has(i) }

// contains reports whether position i holds a message, either live or awaiting dead-lettering.
func (c *chunk) contains(i int) bool { return c.live.has(i) || c.dying.has(i) }

// from returns the position of the first live message at or after position i, or -1.
func (c *chunk) from(i int) int { return c.live.from(i) }

// after returns the position of the first live message after position i, or -1.
func (c *chunk) after(i int) int { return c.live.from(i + 1) }

// occupied returns the positions of all messages, including those that await dead-lettering.
func (c *chunk) occupied() slotSet { return c.live.or(c.dying) }

// arrivedAt returns the arrival time stored for the message at position i, or 0 if none is stored.
// The time is negated if the queue's TTL was 0 when the message arrived.
func (c *chunk) arrivedAt(i int) int64 {
	if c.packedTimes != nil {
		return c.packedTimes.at(i)
	}
	if i >= len(c.arrived) {
		return 0
	}
	return c.arrived[i]
}

// expiresAt returns when the message at position i expires under its own TTL, or 0 for never.
func (c *chunk) expiresAt(i int) int64 {
	if i >= len(c.expires) {
		return 0
	}
	return c.expires[i]
}

// notBefore returns the earliest time at which the message at position i may be redelivered, or 0
// if it has no retry delay.
func (c *chunk) notBefore(i int) int64 {
	if i >= len(c.deferred) {
		return 0
	}
	return c.deferred[i]
}

// times combines the expiry, arrival and retry times of the message at position i into one value,
// which goes into the queue's hash.
func (c *chunk) times(i int) int64 {
	return combineTimes(c.expiresAt(i), c.arrivedAt(i), c.notBefore(i))
}

func combineTimes(expires, arrived, notBefore int64) int64 {
	times := expires
	if arrived != 0 {
		times = int64(digest.Mix(uint64(arrived), uint64(times)))
	}
	if notBefore != 0 {
		times = int64(digest.Mix(uint64(notBefore), uint64(times)))
	}
	return times
}

// chunkBytes is the memory overhead of a chunk, excluding its slots.
const chunkBytes = 352

// heapBytes returns the heap memory that the chunk uses, excluding message contents.
func (c *chunk) heapBytes() uint64 {
	heap := len(c.packed)
	if c.page != nil {
		heap = 0
	}
	heap += len(c.packedTimes) + 8*(cap(c.arrived)+cap(c.expires)+cap(c.deferred))
	return chunkBytes + uint64(cap(c.slots))*uint64(unsafe.Sizeof(slot{})) + uint64(heap)
}

// liveBetween returns the number of the chunk's live messages within r.
func (c *chunk) liveBetween(r Run) (total uint64) {
	covered, _ := within([]Run{r}, c.first())
	for w, live := range c.live {
		total += uint64(bits.OnesCount64(live & covered[w]))
	}
	return total
}

// setRecord sets r to the file record of the message at position, given its slot and its content.
// Returning a record would copy it, which is a notable part of a snapshot of small messages.
func (c *chunk) setRecord(r *store.Record, position int, s *slot, content *Content) {
	r.Sequence, r.Hash, r.ID = c.first()+uint64(position), s.hash, content.ID
	r.Transient, r.Deaths, r.Priority = s.state&slotTransient != 0, content.Deaths, levelCode(s.state)
	r.Came, r.Expires = c.arrivedAt(position), c.expiresAt(position)
	r.Exchange, r.RoutingKey = content.Exchange, content.RoutingKey
	r.Properties, r.Body, r.Reference = content.Properties, content.Body, store.Reference{}
}
