package msgstore

import (
	"errors"
	"maps"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/fsm/store"
)

// A file of its own costs a queue an fsync, a disk block and a hard link in each snapshot, which
// for a small queue far exceeds the cost of its messages. A snapshot therefore writes the new
// messages of all small queues to shared files, as one section per queue. A shared file is never
// appended to after that snapshot.

const (
	// smallQueueBytes is the total size of the records up to which a queue is small.
	smallQueueBytes = 64 << 10
	// smallQueueDivisor limits a small queue to 1/smallQueueDivisor of the records at which
	// compaction begins.
	smallQueueDivisor = 4
	// sharedRollBytes is the size at which a new shared file is started.
	sharedRollBytes = 16 << 20
	// maxSections is the number of sections that a queue may have before they are merged.
	maxSections = 4
	// sectionsPerYield is the number of sections that a snapshot writes before it yields the CPU.
	sectionsPerYield = 64
)

// isSmall reports whether a queue with that many records and bytes of records is small.
func (f *Files) isSmall(records uint64, bytes int64) bool {
	return records <= f.compactRecords/smallQueueDivisor && bytes <= smallQueueBytes
}

// needsSection reports whether the queue is small and has records to write.
func (f *Files) needsSection(j *writeJob) bool {
	v := j.view
	if !f.isSmall(v.count, int64(v.bytes)) || v.unwritten() == 0 && !j.vacates {
		return false
	}
	var bytes int64
	var cache SlotCache
	for _, c := range v.chunks {
		slots, kept := cache.slots(c), c.occupied()
		for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
			bytes += int64(slots[i].length)
		}
	}
	return f.isSmall(v.count, bytes)
}

func (f *Files) createShared() (*store.Writer, error) {
	f.nextShared++
	return f.dir.Create(0, f.nextShared-1)
}

// finishShared completes and fsyncs a shared file, and adds it to f.shared.
func (f *Files) finishShared(w *store.Writer) error {
	file, err := w.Finish()
	if err == nil {
		f.shared[file.Number] = file.Length
	}
	return err
}

// writeSections calls write, which must write one section, for each job. Whenever it has fsynced a
// shared file, it calls commit with the jobs whose sections are in that file.
func writeSections[J any](f *Files, jobs []*J, write func(*J, *store.Writer) error, commit func([]*J) error) error {
	for len(jobs) > 0 {
		w, err := f.createShared()
		if err != nil {
			return err
		}
		w.Paced(f.pace)
		n, roll := 0, min(f.rollSize(), sharedRollBytes)
		for n == 0 || n < len(jobs) && w.Length() < roll {
			if err := write(jobs[n], w); err != nil {
				w.Abandon()
				return err
			}
			n++
			if n%sectionsPerYield == 0 {
				f.pace.Step()
			}
		}
		if err := f.finishShared(w); err != nil {
			return err
		}
		if err := commit(jobs[:n]); err != nil {
			return err
		}
		clear(jobs[:n]) // free the jobs
		jobs = jobs[n:]
	}
	return nil
}

// writeSection writes a queue's records as a section of a shared file.
func (f *Files) writeSection(j *writeJob, w *store.Writer) error {
	err := f.writeRecords(j, func() (*store.Writer, error) { return w, nil })
	j.section = w.EndSection()
	return err
}

// compactShared moves live records to new shared files, as far as disk space allows, and removes
// the shared files that no queue uses. queues holds all queues, with current live ranges.
func (f *Files) compactShared(queues []*queueFiles, updates *queueUpdates) error {
	space, _ := f.space()
	candidates := sharedCandidates(f.measureShared(queues))
	vacate := selectFitting(space, candidates)
	pending := len(vacate) < len(candidates)
	var jobs []*copyJob
	for _, q := range queues {
		old := f.filesToShare(q, vacate)
		if len(old) == 0 {
			continue
		}
		if _, bytes := old.live(); bytes <= space {
			jobs, space = append(jobs, &copyJob{queue: q, old: old}), space-bytes
		} else {
			pending = true
		}
	}
	moving := len(jobs) > 0
	err := writeSections(f, jobs, func(j *copyJob, w *store.Writer) error {
		err := f.copyRecords(j, w)
		j.file = w.EndSection()
		return err
	}, func(jobs []*copyJob) error {
		f.replaceFiles(jobs, updates)
		return nil
	})
	if errors.Is(err, syscall.ENOSPC) {
		pending, err = true, nil
	}
	if pending {
		f.compactionPending.Store(true)
	}
	if moving {
		f.measureShared(queues)
	}
	return err
}

// measureShared returns the size and usage of each shared file, and removes the unused ones.
func (f *Files) measureShared(queues []*queueFiles) (files []candidate) {
	used := make(map[uint32]int64, len(f.shared))
	for _, q := range queues {
		_, sections := q.files.split()
		for i := range sections {
			used[sections[i].Number] += sections[i].SectionBytes()
		}
	}
	for _, number := range slices.Sorted(maps.Keys(f.shared)) {
		if length, live := f.shared[number], used[number]; live > 0 {
			files = append(files, candidate{number: number, length: length, live: live, dead: length - live})
		} else {
			delete(f.shared, number)
			f.dir.Remove(0, number)
		}
	}
	return files
}

// sharedCandidates returns the shared files that should be compacted: those that are mostly dead,
// and the small ones if there are too many of them.
func sharedCandidates(files []candidate) []candidate {
	small := 0
	for _, c := range files {
		if c.length < smallFileBytes {
			small++
		}
	}
	return slices.DeleteFunc(files, func(c candidate) bool {
		return c.dead <= c.live && (small <= maxSmallFiles || c.length >= smallFileBytes)
	})
}

// filesToShare returns a copy of the queue's files whose live records should move to a new section.
// vacate lists the shared files that are being compacted, in ascending order.
//
// A queue gives up its own files only at half the size of a small queue, so that one whose size
// stays near the limit does not create a file for every other snapshot.
func (f *Files) filesToShare(q *queueFiles, vacate []uint32) (old fileList) {
	own, sections := q.files.split()
	if len(own) > 0 && f.isSmall(2*q.entry.Count, 2*int64(q.entry.Bytes)) {
		if records, bytes := q.files.live(); f.isSmall(2*records, 2*bytes) {
			return slices.Clone(q.files)
		}
	}
	for _, s := range sections {
		if _, found := slices.BinarySearch(vacate, s.Number); found || len(sections) > maxSections {
			old = append(old, s)
		}
	}
	return old
}
