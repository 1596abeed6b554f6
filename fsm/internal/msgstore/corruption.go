package msgstore

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store"
)

// maxCorruptions limits the number of corruption reports that are retained.
const maxCorruptions = 1000

// corruptions lists the known corruption in a directory of message files.
type corruptions struct {
	mu       sync.Mutex
	list     []report
	messages map[uint64]*SequenceSet // the corrupt messages by queue
	missing  bool                    // a restore lost messages because of corruption
	found    *atomic.Uint64          // see Root.Corruptions
}

// report is one corrupt place in a file.
type report struct {
	*store.Damage
	message messageKey // a message that is stored there; zero if none is known
}

// add lists a place, unless it is known or the list is full. The caller holds mu.
func (c *corruptions) add(r report) {
	at := slices.IndexFunc(c.list, func(k report) bool { return k.File == r.File && k.Offset == r.Offset })
	if at >= 0 {
		c.list[at].message = cmp.Or(c.list[at].message, r.message)
	} else if len(c.list) < maxCorruptions {
		c.list = append(c.list, r)
		c.found.Add(1)
	}
}

// ReportCorruption records corruption that makes a record unreadable, although its message is still
// in the index. It does nothing if f is nil.
func (f *Files) ReportCorruption(d *store.Damage) {
	if f == nil {
		return
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	f.corruptions.add(report{Damage: d})
}

// Corruptions returns the number of corrupt places that were found in all directories so far.
func (r *Root) Corruptions() uint64 { return r.corruptions.Load() }

// ReportMissing records that a file in use has been deleted.
func (f *Files) ReportMissing(name string) {
	f.ReportCorruption(&store.Damage{File: name, What: "the file is missing"})
}

// ForgetReports drops those of the reports that concern no known message. It keeps all of them while
// messages are missing.
func (f *Files) ForgetReports(reports []store.Damage) {
	c := &f.corruptions
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(r report) bool {
		return !c.missing && r.message == (messageKey{}) && slices.Contains(reports, *r.Damage)
	})
}

// reportLost records corruption found by a restore, whose messages are missing from the index.
func (f *Files) reportLost(corrupt []*store.Damage) {
	for _, d := range corrupt {
		f.ReportCorruption(d)
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	f.corruptions.missing = f.corruptions.missing || len(corrupt) > 0
}

// Lost returns a corruption error if a restore lost messages, and nil otherwise or if f is nil.
func (f *Files) Lost() error {
	if f == nil {
		return nil
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	if f.corruptions.missing {
		return f.corruptions.list[0].Damage
	}
	return nil
}

// Corruptions returns all recorded corruption, and whether a restore lost messages because of it.
func (f *Files) Corruptions() (all []store.Damage, missing bool) {
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	for _, d := range f.corruptions.list {
		all = append(all, *d.Damage)
	}
	return all, f.corruptions.missing
}

// FindHash returns the sequence number of the first message whose Content.Hash is hash, or 0 if
// there is none. It scans the whole queue, including the messages that await dead-lettering.
func (q *Queue) FindHash(hash uint64) (sequence uint64) {
	var cache SlotCache
	q.eachStored(1, func(c *chunk, position int) bool {
		if cache.slots(c)[position].hash == hash {
			sequence = c.first() + uint64(position)
		}
		return sequence == 0
	})
	if sequence == 0 && q.trash != nil {
		return q.trash.FindHash(hash)
	}
	return sequence
}

// RecordRef refers to the encoded record of one message. See Queue.RecordOf.
type RecordRef struct {
	record store.Record // without its content
	slot   slot
}

// RecordOf returns a reference to the file record of a message, which may be live, dying or trashed.
// It does no I/O.
func (q *Queue) RecordOf(sequence uint64) (ref RecordRef, ok bool) {
	where, position, ok := q.slotOf(sequence)
	if !ok || !q.chunks[where].contains(position) {
		if q.trash != nil {
			return q.trash.RecordOf(sequence)
		}
		return ref, false
	}
	var cache SlotCache
	c := q.chunks[where]
	ref.slot = cache.slots(c)[position]
	c.setRecord(&ref.record, position, &ref.slot, new(Content))
	return ref, true
}

// Frame returns the encoded record, with its body, and the message's Content.Hash. It reads from the
// queue's files if necessary, without needing the queue's lock, and returns nil if that fails.
func (r RecordRef) Frame(files *Files, queue uint64) (frame []byte, hash uint64) {
	out := []Message{r.slot.message(r.record.Sequence)}
	msg, record := &out[0], r.record
	if r.slot.needsLoad(msg) && load(files.dir, queue, out, []PendingRead{{slot: r.slot}}) != nil {
		return nil, 0
	}
	record.Exchange, record.RoutingKey, record.Properties = msg.Exchange, msg.RoutingKey, msg.Properties
	record.Body, record.ID, record.Deaths = msg.Body, msg.ID, msg.Deaths
	return record.AppendFrame(nil), record.Hash
}
