package msgstore

import (
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// Scanned is a message of a stream. It is public as fsm.ScannedMessage.
type Scanned struct {
	Sequence             uint64
	Arrived              int64 // Unix ms
	Exchange, RoutingKey string
	Properties, Body     []byte
}

// Scan reads consecutive messages of a stream into memory that it reuses. The zero value is ready to use.
type Scan struct {
	Messages []Scanned // valid until the next List

	identities      []identity // parallel to Messages
	records, bodies []fileRange
	buffer          []byte
	cache           SlotCache
}

// identity is what verifies a message, besides its content.
type identity struct {
	hash   uint64
	id     [2]uint64
	deaths uint8
}

// List starts a scan at a sequence, with the queue locked. It stops after count messages, or before the
// bodies, properties and names exceed bytes. If the first message alone does, List returns its size.
func (s *Scan) List(q *Queue, queue, from uint64, count, bytes int) (oversized int) {
	s.Reset()
	overhead := uint32(store.FrameSize(0, false, true))
	q.eachStored(from, func(c *chunk, position int) bool {
		slot := &s.cache.slots(c)[position]
		size := int(slot.length - min(overhead, slot.length))
		if size > bytes {
			if len(s.Messages) == 0 {
				oversized = size
			}
			return false
		}
		bytes -= size
		s.add(queue, c.first()+uint64(position), c.arrivedAt(position), slot)
		return len(s.Messages) < count
	})
	s.cache.chunk, s.cache.asked = nil, nil
	return oversized
}

func (s *Scan) add(queue, sequence uint64, arrived int64, slot *slot) {
	at, c := len(s.Messages), slot.content
	m, known := grow(&s.Messages), grow(&s.identities)
	m.Sequence, m.Arrived, known.hash = sequence, arrived, slot.hash
	if c == nil {
		grow(&s.records).set(at, source{queue: queue, number: slot.file}, slot.extent())
		return
	}
	m.Exchange, m.RoutingKey, m.Properties, m.Body = c.Exchange, c.RoutingKey, c.Properties, c.Body
	if b := &c.logged; b.entry != nil {
		if m.Body = b.cached(); m.Body == nil {
			known.id, known.deaths = c.ID, c.Deaths
			grow(&s.bodies).set(at, source{log: b.entry.File}, extentAt(b.start(), b.length))
		}
	}
}

// grow adds an element that the caller must fill, and returns it. Appending a composite literal would
// copy it through the stack, which stalls the CPU for longer than the rest of add takes.
func grow[T any](list *[]T) *T {
	*list = slices.Grow(*list, 1)[:len(*list)+1]
	return &(*list)[len(*list)-1]
}

func (r *fileRange) set(load int, from source, e store.Extent) {
	r.load, r.source, r.Extent = load, from, e
}

// Reset drops the references to the messages, which may keep whole log entries in memory.
func (s *Scan) Reset() {
	clear(s.Messages)
	clear(s.bodies)
	s.Messages, s.identities, s.records, s.bodies = s.Messages[:0], s.identities[:0], s.records[:0], s.bodies[:0]
	s.buffer = s.buffer[:0]
}

// Load reads and verifies the contents that List has not found in memory. It needs no lock. Unlike
// Files.Load, it does not record corruption, and after an error no message is valid.
func (s *Scan) Load(f *Files) error {
	if len(s.records)+len(s.bodies) == 0 { // f may be nil
		return nil
	}
	var r store.Record
	err := readRanges(f.dir, s.records, s.allocate, func(at *fileRange, frame []byte) error {
		m, known := &s.Messages[at.load], &s.identities[at.load]
		if _, problem := store.DecodeStored(frame, &r); problem != "" || r.Sequence != m.Sequence || r.Hash != known.hash {
			return at.corruption(f.dir, "record is invalid, or belongs to a different message")
		}
		m.Exchange, m.RoutingKey, m.Properties, m.Body = r.Exchange, r.RoutingKey, r.Properties, r.Body
		if ref := r.Reference; ref.Segment != 0 {
			known.id, known.deaths = r.ID, r.Deaths
			grow(&s.bodies).set(at.load, source{queue: store.Segments, number: ref.Segment}, extentAt(ref.Offset, ref.Length))
		}
		return nil
	})
	if err != nil {
		return err
	}
	var e envelope
	return readRanges(f.dir, s.bodies, s.allocate, func(at *fileRange, body []byte) error {
		m, known := &s.Messages[at.load], &s.identities[at.load]
		m.Body = body
		e.set(m.Exchange, m.RoutingKey, m.Properties)
		if finishDigest(e.start, body, known.id, known.deaths) != known.hash {
			return at.corruption(f.dir, bodyMismatch)
		}
		return nil
	})
}

// maxScanBuffer bounds the memory that a Scan keeps between reads.
const maxScanBuffer = 1 << 20

func (s *Scan) allocate(size int64) []byte {
	used := len(s.buffer)
	if used+int(size) > maxScanBuffer {
		return newBuffer(size)
	}
	s.buffer = slices.Grow(s.buffer, int(size))[:used+int(size)]
	return s.buffer[used:]
}
