package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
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
	compactionPending atomic.Bool // another snapshot would free disk space

	corruptions   corruptions
	needsSnapshot atomic.Bool // the files were repaired or copied, and no snapshot refers to them yet

	mu         sync.Mutex // held while a snapshot writes; guards the fields below
	queues     map[uint64]*queueFiles
	shared     map[uint32]int64 // sizes of the finished shared files, by number
	nextShared uint32           // number of the next shared file
	segments   linkedSegments
	pace       *vfs.Pace // of the snapshot that is being written; may be nil
}

// queueFiles tracks the message files of one queue.
type queueFiles struct {
	number   uint64          // the queue's number
	next     uint32          // number of the next file
	files    fileList        // finished, fsynced files; their live ranges date from the last snapshot
	open     uint32          // the file that the next snapshot appends to; 0 to start a new one
	version  uint64          // the queue's change counter (Queue.version) when entry was built
	known    bool            // whether the cached manifest entry is valid
	lowSpace bool            // disk space was low at the last compaction check
	entry    store.Queue     // the manifest entry, without its files
	spans    map[uint64]span // file ranges of the chunks in the last snapshot, cached by chunk serial
	segments segmentUses     // the linked segments that the messages in entry use
}

func newFiles(dir *store.Dir, o Options) *Files {
	f := &Files{dir: dir, queues: make(map[uint64]*queueFiles), shared: make(map[uint32]int64), nextShared: store.FirstShared,
		compactRecords: uint64(o.CompactRecords), compactBytes: o.CompactBytes, rollBytes: rollBytes, space: o.Space,
		segments: newLinkedSegments(dir), corruptions: corruptions{found: new(atomic.Uint64)}}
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

// CompactionPending reports whether the last snapshot left compaction for the next one.
func (f *Files) CompactionPending() bool { return f.compactionPending.Load() }

// NeedsSnapshot reports whether the files should be included in a snapshot soon: they were repaired
// or copied from a snapshot stream, and no local snapshot refers to them yet.
func (f *Files) NeedsSnapshot() bool { return f.needsSnapshot.Load() }

// forQueue returns the file list of a queue, creating it if necessary.
func (f *Files) forQueue(number uint64) *queueFiles {
	q := f.queues[number]
	if q == nil {
		q = &queueFiles{number: number, next: 1}
		f.queues[number] = q
	}
	return q
}

// write appends each queue's unwritten messages to its files, compacts files that consist mostly of
// removed messages, and returns the manifest without a state. Messages acknowledged before the
// views were taken are never written.
func (f *Files) write(s *Snapshot, updates *queueUpdates) (*store.Manifest, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.compactionPending.Store(false)
	space, lowSpace := f.space()
	if s.Urgent != nil && !lowSpace {
		f.pace = vfs.NewPace(s.Urgent)
		defer func() { f.pace = nil }()
	}
	if err := f.segments.begin(s.Views, space, lowSpace); err != nil {
		return nil, err
	}
	queues, own, small := f.plan(s, lowSpace)
	f.removeDeletedQueues(s.Views)
	defer f.segments.endSharing()
	if s.ShareBodies && len(own)+len(small) > 1 {
		if err := f.writeBodyFiles(slices.Concat(own, small)); err != nil {
			return nil, err
		}
	}
	copied := newContentCopies(s.Views, s.KeepContents)
	commit := func(jobs []*writeJob) error {
		for _, j := range jobs {
			if j.section.Records > 0 {
				j.queue.files.put(j.section)
			}
			j.install(s.KeepContents, copied, updates)
			f.segments.noteUsed(j.locations)
		}
		updates.flush()
		for _, j := range jobs {
			if err := f.updateEntry(j, updates); err != nil {
				return err
			}
		}
		return nil
	}
	for jobs := range slices.Chunk(own, writeBatch) {
		if err := f.append(jobs); err != nil {
			return nil, err
		}
		if err := commit(jobs); err != nil {
			return nil, err
		}
		clear(jobs) // free the jobs
	}
	err := writeSections(f, small, f.writeSection, commit)
	if err == nil && s.ShareFiles {
		err = f.compactShared(queues, updates)
	}
	if err != nil {
		return nil, err
	}
	entries := make([]store.Queue, len(queues))
	for i, q := range queues {
		entries[i] = q.entry
		entries[i].Files, entries[i].NextFile = slices.Clone(q.files), q.next
	}
	segments, more := f.segments.end(s, queues, lowSpace)
	if more {
		f.compactionPending.Store(true)
	}
	return &store.Manifest{Queues: entries, Segments: segments}, nil
}

// plan returns the files of each of the snapshot's queues, and a job for each queue that changed:
// in small if the job writes to a shared file, and otherwise in own.
func (f *Files) plan(s *Snapshot, lowSpace bool) (queues []*queueFiles, own, small []*writeJob) {
	queues = make([]*queueFiles, len(s.Views))
	for i := range s.Views {
		v := &s.Views[i]
		q := f.forQueue(v.number)
		queues[i] = q
		rewrite := f.recoverable(v)
		vacates := f.segments.vacates(q.segments) || rewrite.Len() > 0
		if q.known && q.version == v.version && (q.lowSpace || !lowSpace) && !vacates {
			continue
		}
		q.known = false
		if j := (&writeJob{view: v, queue: q, vacates: vacates, rewrite: rewrite}); s.ShareFiles && f.needsSection(j) {
			small = append(small, j)
		} else {
			own = append(own, j)
		}
	}
	return queues, own, small
}

// removeDeletedQueues removes the files of deleted queues, which are the queues missing from views.
// f.queues must contain all queues of views.
func (f *Files) removeDeletedQueues(views []QueueView) {
	if len(f.queues) == len(views) {
		return
	}
	for number, q := range f.queues {
		_, found := slices.BinarySearchFunc(views, number, func(v QueueView, n uint64) int { return cmp.Compare(v.number, n) })
		if found {
			continue
		}
		own, _ := q.files.split()
		for _, file := range own {
			f.dir.Remove(number, file.Number)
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
				if _, whole := j.queue.files.get(created); whole {
					f.drop(j.queue, created)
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

// appendQueue writes one queue's records to its own files. The caller must finish the last file.
func (f *Files) appendQueue(j *writeJob) error {
	if !j.vacates && j.view.unwritten() == 0 {
		return nil
	}
	f.pace.Step()
	roll, rolled := f.rollSize(), false
	return f.writeRecords(j, func() (*store.Writer, error) {
		if w := j.writer; w != nil && w.Length() >= roll {
			j.writer, rolled = nil, true
			if err := j.queue.finishFile(w); err != nil {
				return nil, err
			}
		}
		if j.writer == nil {
			w, err := f.openWriter(j, !rolled, roll)
			if err != nil {
				return nil, err
			}
			j.writer = w.Paced(f.pace)
		}
		return j.writer, nil
	})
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
	if file, ok := q.files.get(q.open); ok && mayContinue && file.Length < roll {
		return f.dir.Continue(j.view.number, file)
	}
	w, err := f.create(q)
	if err == nil {
		j.created = append(j.created, w.Number())
	}
	return w, err
}

func (f *Files) create(q *queueFiles) (*store.Writer, error) {
	for {
		n := q.next
		q.next++
		w, err := f.dir.Create(q.number, n)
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
			j.queue.files.put(files[i])
			j.queue.open = files[i].Number
		}
	}
	return errors.Join(errs...)
}

// updateEntry compacts a queue's files where worthwhile and rebuilds its manifest entry.
func (f *Files) updateEntry(j *writeJob, updates *queueUpdates) error {
	q, v := j.queue, j.view
	d := manifestEntry(v, j.locations, q.spans)
	entry, used := d.entry, d.files
	q.spans, q.segments = d.spans, d.segments
	for _, live := range used {
		at, ok := q.files.search(live.Number)
		if !ok {
			return fmt.Errorf("queue %d: messages refer to unknown file %d", v.number, live.Number)
		}
		q.files[at].Live, q.files[at].Valid = live.Live, live.Valid
	}
	for at := len(q.files) - 1; at >= 0; at-- {
		if _, ok := used.search(q.files[at].Number); !ok { // the file has no live records
			f.drop(q, q.files[at].Number)
		}
	}
	more, err := f.compact(q, updates)
	if err != nil {
		return err
	}
	if more {
		f.compactionPending.Store(true)
	}
	q.entry, q.version, q.known = entry, v.version, !more
	return nil
}

// drop removes one of a queue's own files, or forgets its section of a shared file.
func (f *Files) drop(q *queueFiles, file uint32) {
	q.files.remove(file)
	if q.open == file {
		q.open = 0
	}
	if !store.IsShared(file) {
		f.dir.Remove(q.number, file)
	}
}
