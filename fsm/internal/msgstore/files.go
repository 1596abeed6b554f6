package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store"
)

// Defaults and limits of message files.
const (
	// defaultCompactRecords is the default of Options.CompactRecords.
	defaultCompactRecords = 2000
	// defaultCompactBytes is the default of Options.CompactBytes.
	defaultCompactBytes = 64 << 20
	// rollBytes is the size at which a queue starts a new file. It is small enough that a queue
	// consumed in order drops whole files and never needs compaction. As the disk fills up, the
	// size shrinks to minRollBytes so that there is space to compact a file.
	rollBytes        = 64 << 20
	minRollBytes     = 1 << 20
	rollSpaceDivisor = 8 // a file takes at most 1/rollSpaceDivisor of the available disk space
	// writeBatch is the number of queues whose files a snapshot keeps open at once. syncConcurrency
	// limits their concurrent fsyncs.
	writeBatch      = 64
	syncConcurrency = 16
	// smallSyncBytes is the most unsynced data that a file may have to be fsynced concurrently with
	// other files. Several large fsyncs at once could leave the state machine without a CPU,
	// because the Go runtime is slow to notice threads that are blocked on the disk.
	smallSyncBytes = 256 << 10
	// maxSmallFiles is the number of files below smallFileBytes that a queue may have before they
	// are merged. Every process start begins new files.
	maxSmallFiles  = 32
	smallFileBytes = 1 << 20
)

// Files is a directory of message files. It tracks which files belong to which queue and is their
// only writer (rule 16). It is safe for concurrent use.
type Files struct {
	dir               *store.Dir
	pager             *pager // may be nil
	compactRecords    uint64
	compactBytes      int64
	rollBytes         int64
	space             func() (int64, bool)
	compactionPending atomic.Bool // the last snapshot lacked the space to finish compaction

	corruptions   corruptions
	needsSnapshot atomic.Bool // the files were repaired or copied, and no snapshot refers to them yet

	mu     sync.Mutex // held while a snapshot writes; guards queues
	queues map[uint64]*queueFiles
}

// queueFiles tracks the message files of one queue.
type queueFiles struct {
	next     uint32                // number of the next file
	files    map[uint32]store.File // finished, fsynced files by number; their live ranges date from the last snapshot
	open     uint32                // the file that the next snapshot appends to; 0 to start a new one
	version  uint64                // the queue's change counter (Queue.version) when entry was built
	known    bool                  // whether the cached manifest entry is valid
	lowSpace bool                  // disk space was low at the last compaction check
	entry    store.Queue
	spans    map[uint64]span // file ranges of the chunks in the last snapshot, cached by chunk serial
}

func newFiles(dir *store.Dir, o Options) *Files {
	f := &Files{dir: dir, queues: make(map[uint64]*queueFiles),
		compactRecords: uint64(o.CompactRecords), compactBytes: o.CompactBytes, rollBytes: rollBytes, space: o.Room}
	if o.CompactRecords <= 0 {
		f.compactRecords = defaultCompactRecords
	}
	if o.CompactBytes <= 0 {
		f.compactBytes = defaultCompactBytes
	}
	if f.space == nil {
		f.space = func() (int64, bool) { return math.MaxInt64, false }
	}
	return f
}

// Lease keeps the current files readable until Release is called, even if compaction or Retire
// removes them. A Snapshot needs a lease from the time it is taken until it has been written.
func (f *Files) Lease() { f.dir.Lease() }

// Release ends one Lease.
func (f *Files) Release() { f.dir.Release() }

// Close closes the open files and leaves them on disk.
func (f *Files) Close() { f.dir.Close() }

// Retire removes the directory once all leases have ended.
func (f *Files) Retire() { f.dir.Retire() }

// CompactionPending reports whether the last snapshot lacked the disk space to finish compaction.
func (f *Files) CompactionPending() bool { return f.compactionPending.Load() }

// NeedsSnapshot reports whether the files should be included in a snapshot soon: they were repaired
// or copied from a snapshot stream, and no local snapshot refers to them yet.
func (f *Files) NeedsSnapshot() bool { return f.needsSnapshot.Load() }

// forQueue returns the file list of a queue, creating it if necessary.
func (f *Files) forQueue(number uint64) *queueFiles {
	q := f.queues[number]
	if q == nil {
		q = &queueFiles{next: 1, files: make(map[uint32]store.File)}
		f.queues[number] = q
	}
	return q
}

// writeJob is the work of writing one queue during a snapshot.
type writeJob struct {
	view      *QueueView
	queue     *queueFiles
	writer    *store.Writer // the unfinished file, or nil
	created   []uint32      // numbers of the files created by this job
	locations []location    // where the unwritten messages were written, in order
}

// write appends each queue's unwritten messages to its files, compacts files that consist mostly of
// removed messages, and returns the queues' manifest entries. Messages acknowledged before the
// views were taken are never written. The parameters keep and withQueue are documented at
// Snapshot.KeepContents and Snapshot.WithQueue.
func (f *Files) write(views []QueueView, keep bool, withQueue func(uint64, func(*Queue))) ([]store.Queue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removeDeletedQueues(views)
	f.compactionPending.Store(false)
	entries := make([]store.Queue, len(views))
	shared := newContentCopies(views, keep)
	_, lowSpace := f.space()
	for start := 0; start < len(views); {
		var jobs []*writeJob
		var at []int
		for ; start < len(views) && len(jobs) < writeBatch; start++ {
			v := &views[start]
			q := f.forQueue(v.number)
			if q.known && q.version == v.version && (q.lowSpace || !lowSpace) {
				entries[start] = q.entry
				continue
			}
			jobs, at = append(jobs, &writeJob{view: v, queue: q}), append(at, start)
		}
		if err := f.append(jobs); err != nil {
			return nil, err
		}
		for i, j := range jobs {
			j.install(keep, shared, withQueue)
			if err := f.updateEntry(j, withQueue); err != nil {
				return nil, err
			}
			entries[at[i]] = j.queue.entry
		}
	}
	return entries, nil
}

// removeDeletedQueues removes the files of deleted queues, which are the queues missing from views.
func (f *Files) removeDeletedQueues(views []QueueView) {
	for number, q := range f.queues {
		_, found := slices.BinarySearchFunc(views, number, func(v QueueView, n uint64) int { return cmp.Compare(v.number, n) })
		if found {
			continue
		}
		for file := range q.files {
			f.dir.Remove(number, file)
		}
		delete(f.queues, number)
	}
}

// append writes and fsyncs the unwritten messages of a batch of queues. After an error, none of the
// affected files is appended to again.
func (f *Files) append(jobs []*writeJob) (err error) {
	defer func() {
		if err == nil {
			return
		}
		for _, j := range jobs {
			j.queue.open = 0
			for _, created := range j.created { // no message refers to these files yet
				if _, whole := j.queue.files[created]; whole {
					f.drop(j.view.number, j.queue, created)
				}
			}
		}
	}()
	for _, j := range jobs {
		if err := f.appendQueue(j); err != nil {
			for _, j := range jobs {
				if j.writer != nil {
					j.writer.Abandon()
				}
			}
			return err
		}
	}
	return finishJobs(jobs)
}

// appendQueue writes the unwritten messages of one queue. The caller must finish the last file.
//
// Like the other long loops of a snapshot, it yields the CPU between chunks. The Go runtime
// preempts a goroutine only after 10 to 20 ms, which would delay the state machine by that much on
// a machine with few CPUs.
func (f *Files) appendQueue(j *writeJob) error {
	roll, rolled := f.rollSize(), false
	unwritten := 0
	for _, c := range j.view.chunks {
		unwritten += c.unwritten
	}
	j.locations = make([]location, 0, unwritten) // preallocated, because growing a huge slice cannot be preempted
	for _, c := range j.view.chunks {
		if c.unwritten == 0 {
			continue
		}
		runtime.Gosched()
		for i := range c.slots {
			s := &c.slots[i]
			if !c.contains(i) || s.file != 0 {
				continue
			}
			if w := j.writer; w != nil && w.Length() >= roll {
				j.writer, rolled = nil, true
				if err := j.queue.finishFile(w); err != nil {
					return err
				}
			}
			if j.writer == nil {
				w, err := f.openWriter(j, !rolled, roll)
				if err != nil {
					return err
				}
				j.writer = w.Gentle()
			}
			r := c.record(i)
			e, err := j.writer.Append(&r)
			if err != nil {
				return err
			}
			j.locations = append(j.locations, location{sequence: e.Sequence, offset: e.Offset,
				length: e.Length, file: j.writer.Number()})
		}
	}
	return nil
}

// rollSize returns the file size at which a new file is started.
func (f *Files) rollSize() int64 {
	space, _ := f.space()
	return min(f.rollBytes, max(space/rollSpaceDivisor, minRollBytes))
}

// openWriter reopens the queue's last file for appending if mayContinue is true and the file is
// shorter than roll bytes. Otherwise it creates a new file.
func (f *Files) openWriter(j *writeJob, mayContinue bool, roll int64) (*store.Writer, error) {
	q := j.queue
	if file, ok := q.files[q.open]; ok && mayContinue && file.Length < roll {
		return f.dir.Continue(j.view.number, file)
	}
	w, err := f.create(j.view.number, q)
	if err == nil {
		j.created = append(j.created, w.Number())
	}
	return w, err
}

func (f *Files) create(number uint64, q *queueFiles) (*store.Writer, error) {
	for {
		n := q.next
		q.next++
		w, err := f.dir.Create(number, n)
		if !errors.Is(err, fs.ErrExist) {
			return w, err
		}
	}
}

// finishJobs fsyncs the last file of each job, small files concurrently, and adds it to the queue's
// files.
func finishJobs(jobs []*writeJob) error {
	errs := make([]error, len(jobs))
	files := make([]store.File, len(jobs))
	semaphore := make(chan struct{}, syncConcurrency)
	var wait sync.WaitGroup
	for i, j := range jobs {
		if j.writer == nil {
			continue
		}
		if j.writer.Unsynced() > smallSyncBytes {
			files[i], errs[i] = j.writer.Finish()
			continue
		}
		semaphore <- struct{}{}
		wait.Go(func() {
			files[i], errs[i] = j.writer.Finish()
			<-semaphore
		})
	}
	wait.Wait()
	for i, j := range jobs {
		if j.writer != nil && errs[i] == nil {
			j.queue.files[files[i].Number], j.queue.open = files[i], files[i].Number
		}
	}
	return errors.Join(errs...)
}

// updateEntry compacts a queue's files where worthwhile and rebuilds its manifest entry.
func (f *Files) updateEntry(j *writeJob, withQueue func(uint64, func(*Queue))) error {
	q, v := j.queue, j.view
	q.known = false
	entry, files, spans := manifestEntry(v, j.locations, q.spans)
	q.spans = spans
	for number := range files {
		file, ok := q.files[number]
		if !ok {
			return fmt.Errorf("queue %d: messages refer to unknown file %d", v.number, number)
		}
		live := files[number]
		file.Live, file.Valid = live.Live, live.Valid
		files[number] = file
		q.files[number] = file
	}
	for number := range q.files {
		if _, ok := files[number]; !ok { // the file has no live records
			f.drop(v.number, q, number)
		}
	}
	more, err := f.compact(v.number, q, withQueue)
	if err != nil {
		return err
	}
	if more {
		f.compactionPending.Store(true)
	}
	for _, file := range q.files {
		entry.Files = append(entry.Files, file)
	}
	sortFiles(entry.Files)
	entry.NextFile = q.next
	q.entry, q.version, q.known = entry, v.version, !more
	return nil
}

func (f *Files) drop(number uint64, q *queueFiles, file uint32) {
	delete(q.files, file)
	if q.open == file {
		q.open = 0
	}
	f.dir.Remove(number, file)
}
