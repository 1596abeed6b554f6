package msgstore

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

const (
	// groupBatchBytes is the size of the groups whose contents are read together.
	groupBatchBytes = 1 << 20
	// groupFlushBytes is the memory of received groups at which they are written to files.
	groupFlushBytes = 32 << 20
	// typicalEntryBytes is the typical size of a record's entry in the index of its file.
	typicalEntryBytes = 33
)

// PlanBackup plans an intact stream without segments. With ShareBodies, it has each shared body once.
func (s *Snapshot) PlanBackup() *StreamPlan {
	p := s.PlanStream(false)
	if p.Intact = true; !s.ShareBodies {
		return p
	}
	p.grouped = sharingViews(s.Views, maxSampledBodies)
	for _, v := range p.grouped {
		p.Queues[v].Files = make([]store.File, 1)
	}
	var head []byte
	_ = s.merge(p.grouped, func(first *mergedMessage, count int, copies []byte) error {
		head = appendGroupHead(head[:0], copies)
		p.GroupBytes += int64(len(head)) + int64(first.slot.length)
		record := int64(first.slot.length-first.slot.body) + store.ReferenceBytes + typicalEntryBytes
		p.Queues[first.view].Files[0].Length += int64(first.slot.body) + int64(count)*record
		return nil
	})
	return p
}

// groupWriter writes groups in batches, so that it can combine the reads of each queue.
type groupWriter struct {
	out      *streamWriter
	firsts   []mergedMessage
	heads    []byte
	ends     []int // of each group in heads
	contents []Message
	loads    map[uint64][]PendingRead // by queue
	batched  int64                    // bytes
	written  int64
}

func (s *Snapshot) writeGroups(out *streamWriter, p *StreamPlan) error {
	w := groupWriter{out: out, loads: map[uint64][]PendingRead{}}
	err := s.merge(p.grouped, w.add)
	if err == nil {
		err = w.flush()
	}
	if err == nil && w.written != p.GroupBytes {
		return errors.New("a message file was temporarily unreadable")
	}
	return err
}

func (w *groupWriter) add(first *mergedMessage, _ int, copies []byte) error {
	msg := first.slot.message(first.sequence)
	if first.slot.needsLoad(&msg) {
		w.loads[first.queue] = append(w.loads[first.queue], PendingRead{at: len(w.contents), slot: first.slot})
	}
	before := len(w.heads)
	w.heads = appendGroupHead(w.heads, copies)
	w.firsts, w.contents, w.ends = append(w.firsts, *first), append(w.contents, msg), append(w.ends, len(w.heads))
	w.batched += int64(len(w.heads)-before) + int64(first.slot.length)
	if w.batched >= groupBatchBytes {
		return w.flush()
	}
	return nil
}

func (w *groupWriter) flush() error {
	for _, queue := range slices.Sorted(maps.Keys(w.loads)) {
		if err := w.out.files.Load(queue, w.contents, w.loads[queue]); err != nil {
			return err
		}
	}
	start := 0
	for i := range w.firsts {
		first, c, head := &w.firsts[i], &w.contents[i], w.heads[start:w.ends[i]]
		_ = w.out.write(head) // the next write returns any error
		// With the optional fields of the first copy, the record has the length in its slot.
		r := store.Record{Hash: first.slot.hash, ID: c.ID, Deaths: c.Deaths, Exchange: c.Exchange, RoutingKey: c.RoutingKey,
			Properties: c.Properties, Body: c.Body, Priority: levelCode(first.state), Came: first.arrived, Expires: first.expires}
		r.Sequence, start = headChecksum(head), w.ends[i]
		if err := w.out.writeRecord(&first.slot, &r, nil); err != nil {
			return err
		}
	}
	clear(w.loads)
	clear(w.contents)
	w.firsts, w.heads, w.ends, w.contents = w.firsts[:0], w.heads[:0], w.ends[:0], w.contents[:0]
	w.written, w.batched = w.written+w.batched, 0
	return nil
}

// recordLimits allows whatever a record can hold.
var recordLimits = Limits{Properties: 1 << 29, Body: 1 << 29, Deaths: math.MaxUint8}

// receiveMessages rebuilds all queues from the records and the groups in the stream.
func (r *Restored) receiveMessages(in *bufio.Reader, queues []store.Queue) error {
	groups, others := NewGroupReader(in, queues, recordLimits)
	if err := r.receiveAll(in, others); err != nil {
		return err
	}
	if groups.More() && r.root != nil {
		bodies := store.Segment{Length: int64(groups.FileBytes)}
		if err := r.root.checkSpace(&store.Manifest{Segments: []store.Segment{bodies}}); err != nil {
			return err
		}
	}
	for number, u := range groups.unread {
		r.Queues[number] = &Queue{last: u.Last}
	}
	groups.Visit = func(_, _ uint64) {
		r.progress.messages.Add(1)
		r.progress.bytes.Add(uint64(len(groups.group.record.Body)))
	}
	for unwritten := uint64(0); groups.More(); {
		var memory uint64
		b, err := groups.Next(streamBufferBytes)
		if err == nil {
			memory, err = ImportGroups(b, recordLimits, func(number uint64) *Queue { return r.Queues[number] })
		}
		if err != nil {
			return fmt.Errorf("%w: %w", &store.Damage{File: streamName, What: "cannot read a shared message"}, err)
		}
		unwritten += memory
		if r.Files != nil && (unwritten >= groupFlushBytes || !groups.More()) {
			if unwritten, err = 0, r.flush(queues); err != nil {
				return fmt.Errorf("write message files: %w", err)
			}
		}
	}
	return nil
}

// flush moves the messages in memory to files, as a snapshot does.
func (r *Restored) flush(queues []store.Queue) error {
	s := &Snapshot{ShareFiles: r.shareFiles, ShareBodies: true}
	for _, q := range queues {
		s.Views = append(s.Views, r.Queues[q.Number].View(q.Number))
	}
	updates := &queueUpdates{withQueues: func(numbers []uint64, f func(int, *Queue)) {
		for i, number := range numbers {
			f(i, r.Queues[number])
		}
	}}
	_, err := r.Files.write(s, updates)
	r.Files.pager.pageOut(s.Views, updates.now)
	return err
}
