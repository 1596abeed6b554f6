package msgstore

import (
	"cmp"
	"errors"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/fsm/store"
)

// compactionCandidates returns the files of a queue that should be compacted and whose live records
// fit in the available disk space (rule 16). A record is dead once its message has been removed. A
// file qualifies if:
//
//   - it is mostly dead, and the queue's files as a whole are large and mostly dead;
//   - it is mostly dead and large, with a lower size threshold on a nearly full disk; or
//   - it is small, and the queue has too many small files.
//
// more is true if some qualifying files did not fit.
func (f *Files) compactionCandidates(q *queueFiles) (numbers []uint32, more bool) {
	space, lowSpace := f.space()
	large := f.compactBytes
	if q.lowSpace = lowSpace; lowSpace {
		large = min(large, smallFileBytes)
	}
	candidates := make([]candidate, 0, len(q.files))
	var all candidate
	small := 0
	for number, file := range q.files {
		c := candidate{number, file.Records, file.Valid, file.Length, file.LiveBytes(), file.DeadBytes()}
		candidates = append(candidates, c)
		all.records, all.valid, all.length = all.records+c.records, all.valid+c.valid, all.length+c.length
		all.live, all.dead = all.live+c.live, all.dead+c.dead
		if c.length < smallFileBytes {
			small++
		}
	}
	sparse := all.records > f.compactRecords && all.valid*2 < all.records || all.length > f.compactBytes && all.dead > all.live
	candidates = slices.DeleteFunc(candidates, func(c candidate) bool {
		return (!sparse || c.dead <= c.live && c.valid*2 >= c.records) && (c.length <= large || c.dead <= c.live) &&
			(small <= maxSmallFiles || c.length >= smallFileBytes)
	})
	numbers = selectFitting(space, candidates)
	return numbers, len(numbers) < len(candidates)
}

// candidate describes a file that is considered for compaction.
type candidate struct {
	number             uint32
	records, valid     uint64
	length, live, dead int64
}

// selectFitting returns, in ascending order, the numbers of the candidates whose live bytes fit in
// space. It prefers those with the fewest live bytes.
func selectFitting(space int64, candidates []candidate) (numbers []uint32) {
	slices.SortFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.live, b.live),
			cmp.Compare(a.number, b.number))
	})
	for _, c := range candidates {
		if space -= c.live; space < 0 {
			break
		}
		numbers = append(numbers, c.number)
	}
	slices.Sort(numbers)
	return numbers
}

// compact compacts a queue's files as far as disk space allows. more is true if a later snapshot
// should continue.
func (f *Files) compact(number uint64, q *queueFiles, withQueue func(uint64, func(*Queue))) (more bool, err error) {
	old, more := f.compactionCandidates(q)
	if len(old) == 0 {
		return more, nil
	}
	err = f.copyLive(number, q, old, withQueue)
	if errors.Is(err, syscall.ENOSPC) {
		return true, nil
	}
	return more, err
}

// copyLive copies the live records of the old files to a new file and fsyncs it. It then points the
// index at the new file and unlinks the old ones; retained snapshots have their own hard links. A
// crash at any point leaves the last manifest and its files intact.
func (f *Files) copyLive(number uint64, q *queueFiles, old []uint32, withQueue func(uint64, func(*Queue))) error {
	w, err := f.create(number, q)
	if err != nil {
		return err
	}
	w.Gentle()
	var moves []recordMove
	var live []store.Extent
	copied := old[:0:0]
	for _, from := range old {
		var fileMoves []recordMove
		err := f.dir.Records(number, q.files[from], func(frame []byte, r *store.Record, _ int64) error {
			e, err := w.AppendFrame(frame, r)
			fileMoves = append(fileMoves, recordMove{from: from,
				location: location{sequence: e.Sequence, offset: e.Offset, length: e.Length, file: w.Number()}})
			return err
		})
		var damage *store.Damage
		if errors.As(err, &damage) {
			f.ReportCorruption(damage) // keep the corrupt file; the records already copied from it stay unused
			continue
		} else if err != nil {
			w.Abandon()
			return err
		}
		copied = append(copied, from)
		moves = append(moves, fileMoves...)
		for _, m := range fileMoves {
			live = append(live, store.Extent{From: m.offset, To: m.offset + int64(m.length)})
		}
	}
	file, err := w.Finish()
	if err != nil {
		return err
	}
	if len(copied) == 0 {
		f.dir.Remove(number, file.Number)
		return nil
	}
	file.Live, file.Valid = mergeExtents(live), uint64(len(moves))
	n := 0
	for part := range slices.Chunk(moves, chunkSlots) {
		if n++; n%pageOutInterval == 0 && f.pager.exceedsHeap(len(moves)) {
			f.pager.pageOutQueue(number, withQueue)
		}
		withQueue(number, func(m *Queue) {
			at := part[0].sequence
			for i := range part {
				if (part[i].sequence-1)/chunkSlots != (at-1)/chunkSlots {
					m.packAt(at)
				}
				at = part[i].sequence
				m.setLocation(part[i].location, part[i].from, nil)
			}
			m.packAt(at)
		})
	}
	for _, from := range copied {
		f.drop(number, q, from)
	}
	q.files[file.Number] = file
	return nil
}

// recordMove is the source file and the new location of a compacted record.
type recordMove struct {
	from uint32
	location
}
