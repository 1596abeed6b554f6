package msgstore

import (
	"cmp"
	"errors"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/fsm/store"
)

// compactionCandidates returns those of a queue's own files that should be compacted and whose live
// records fit in the available disk space (rule 16). A record is dead once its message has been
// removed. A file qualifies if:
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
	own, _ := q.files.split()
	candidates := make([]candidate, 0, len(own))
	var all candidate
	small := 0
	for _, file := range own {
		c := candidate{file.Number, file.Records, file.Valid, file.Length, file.LiveBytes(), file.DeadBytes()}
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

func byLive(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.live, b.live), cmp.Compare(a.number, b.number))
}

// selectFitting returns, in ascending order, the numbers of the candidates whose live bytes fit in
// space. It prefers those with the fewest live bytes.
func selectFitting(space int64, candidates []candidate) (numbers []uint32) {
	slices.SortFunc(candidates, byLive)
	for _, c := range candidates {
		space -= c.live
		if space < 0 {
			break
		}
		numbers = append(numbers, c.number)
	}
	slices.Sort(numbers)
	return numbers
}

// compact compacts a queue's own files as far as disk space allows. more is true if a later
// snapshot should continue.
func (f *Files) compact(q *queueFiles, updates *queueUpdates) (more bool, err error) {
	numbers, more := f.compactionCandidates(q)
	if len(numbers) == 0 {
		return more, nil
	}
	j := &copyJob{queue: q}
	for _, number := range numbers {
		file, _ := q.files.get(number)
		j.old = append(j.old, file)
	}
	err = f.copyLive(j, updates)
	if errors.Is(err, syscall.ENOSPC) {
		return true, nil
	}
	return more, err
}

// copyJob is the work of copying the live records of some of a queue's files to one new file or
// section. A crash at any point leaves the last manifest and its files intact.
type copyJob struct {
	queue *queueFiles
	old   fileList   // the files to copy; after copyRecords, those that were copied
	moves []location // the copied records
	file  store.File // the new file or section
}

// copyLive runs a job whose destination is a new file of the queue's own.
func (f *Files) copyLive(j *copyJob, updates *queueUpdates) error {
	w, err := f.create(j.queue)
	if err != nil {
		return err
	}
	if err := f.copyRecords(j, w.Paced(f.pace)); err != nil {
		w.Abandon()
		return err
	}
	if len(j.old) == 0 {
		w.Abandon()
		return nil
	}
	if j.file, err = w.Finish(); err != nil {
		return err
	}
	f.replaceFiles([]*copyJob{j}, updates)
	return nil
}

// copyRecords writes the live records of the old files to w. A corrupt file is reported and stays
// in use; the records already copied from it stay unused.
func (f *Files) copyRecords(j *copyJob, w *store.Writer) error {
	records, _ := j.old.live()
	j.moves = make([]location, 0, records)
	copied := j.old[:0]
	for _, from := range j.old {
		before := len(j.moves)
		err := f.dir.Records(j.queue.number, from, func(frame []byte, r *store.Record, _ int64) error {
			e, err := w.AppendFrame(frame, r)
			j.moves = append(j.moves, locationOf(e, from.Number, w.Number()))
			return err
		})
		var corruption *store.Damage
		switch {
		case err == nil:
			copied = append(copied, from)
		case errors.As(err, &corruption):
			f.ReportCorruption(corruption)
			j.moves = j.moves[:before]
		default:
			return err
		}
	}
	j.old = copied
	return nil
}

// replaceFiles points the index at the jobs' new files, which must be fsynced, and then drops the
// old ones. Retained snapshots have their own hard links.
func (f *Files) replaceFiles(jobs []*copyJob, updates *queueUpdates) {
	for _, j := range jobs {
		f.moveRecords(j.queue.number, j.moves, updates)
	}
	updates.flush()
	for _, j := range jobs {
		if len(j.moves) == 0 {
			continue
		}
		for _, m := range j.moves {
			j.file.Live = appendExtent(j.file.Live, store.Extent{From: m.offset, To: m.offset + int64(m.length)})
		}
		j.file.Valid = uint64(len(j.moves))
		for _, from := range j.old {
			f.drop(j.queue, from.Number)
		}
		j.queue.files.put(j.file)
	}
}

// moveRecords schedules the changes that point a queue's index at the copied records.
func (f *Files) moveRecords(number uint64, moves []location, updates *queueUpdates) {
	n := 0
	for part := range slices.Chunk(moves, chunkSlots) {
		n++
		if n%pageOutInterval == 0 && f.pager.exceedsHeap(len(moves)) {
			f.pager.pageOutQueue(number, updates.now)
		}
		updates.add(number, len(part), func(m *Queue) {
			at := part[0].sequence
			for i := range part {
				if (part[i].sequence-1)/chunkSlots != (at-1)/chunkSlots {
					m.packAt(at)
				}
				at = part[i].sequence
				m.setLocation(part[i], nil)
			}
			m.packAt(at)
		})
	}
}
