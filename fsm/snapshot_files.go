package fsm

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
	defaultCollectRecords = 2000
	// defaultCompactBytes is the default of Options.CompactBytes.
	defaultCollectBytes = 64 << 20
	// rollBytes is the size at which a queue starts a new file. It is small enough that a queue
	// consumed in order drops whole files and never needs compaction. As the disk fills up, the
	// size shrinks to minRollBytes so that there is space to compact a file.
	rollBytes = 64 << 20
	leastRoll = 1 << 20
	roomParts = 8 // a file takes at most 1/rollSpaceDivisor of the available space
	// writeBatch is the number of queues whose files a snapshot keeps open at once. syncConcurrency
	// limits their concurrent fsyncs.
	writeTogether = 64
	syncTogether  = 16
	// smallSyncBytes is the most unsynced data for which a file is fsynced concurrently with
	// others. Several large fsyncs could starve Apply of CPUs, because the Go runtime is slow to
	// notice threads that are blocked on the disk.
	smallSync = 256 << 10
	// maxSmallFiles is the number of files below smallFileBytes that a queue may have before they
	// are merged. Every process start begins new files.
	smallFiles = 32
	smallFile  = 1 << 20
)

// QueueView is a point-in-time view of one queue's messages for a Snapshot.
type queueView struct {
	number uint64
	messagesView
}

// Files is a directory of message files. It tracks which files belong to which queue and is their
// only writer (rule 16). It is safe for concurrent use.
type messageFiles struct {
	dir            *store.Dir
	pager          *pager // may be nil
	collectRecords uint64
	collectBytes   int64
	rollBytes      int64
	room           func() (int64, bool)
	more           atomic.Bool // the last snapshot lacked the space to finish compaction

	damages damages
	mended  atomic.Bool // see NeedsSnapshot

	mu     sync.Mutex // held while a snapshot writes; guards queues
	queues map[uint64]*queueFiles
}

// queueFiles tracks the message files of one queue.
type queueFiles struct {
	next    uint32                // number of the next file
	files   map[uint32]store.File // finished and fsynced; Live and Valid are as of the last snapshot
	open    uint32                // the file that the next snapshot appends to; 0 to start a new one
	version uint64                // Queue.version that entry describes
	known   bool                  // entry is valid
	short   bool                  // disk space was low at the last compaction check
	entry   store.Queue
	spans   map[uint64]span // cached spans of the last view, by chunk serial
}

func newMessageFiles(dir *store.Dir, o Options) *messageFiles {
	f := &messageFiles{dir: dir, queues: make(map[uint64]*queueFiles),
		collectRecords: uint64(o.CollectRecords), collectBytes: o.CollectBytes, rollBytes: rollBytes, room: o.Room}
	if o.CollectRecords <= 0 {
		f.collectRecords = defaultCollectRecords
	}
	if o.CollectBytes <= 0 {
		f.collectBytes = defaultCollectBytes
	}
	if f.room == nil {
		f.room = func() (int64, bool) { return math.MaxInt64, false }
	}
	return f
}

// forQueue returns the file list of a queue, creating it if necessary.
func (f *messageFiles) of(number uint64) *queueFiles {
	q := f.queues[number]
	if q == nil {
		q = &queueFiles{next: 1, files: make(map[uint32]store.File)}
		f.queues[number] = q
	}
	return q
}

// writeJob is the work of writing one queue during a snapshot.
type job struct {
	view   *queueView
	queue  *queueFiles
	writer *store.Writer // the unfinished file, or nil
	made   []uint32      // numbers of the files created by this job
	places []place       // where the unwritten messages were written, in order
}

// write appends the views' unwritten messages to their queues' files, compacts mostly dead files,
// and returns the manifest entries. Messages acknowledged before the views were taken are never
// written. keep and withQueue are Snapshot.KeepContents and Snapshot.WithQueue.
func (f *messageFiles) write(views []queueView, keep bool, hold func(uint64, func(*messages)), damaged func(*store.Damage)) ([]store.Queue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetOthers(views)
	f.more.Store(false)
	entries := make([]store.Queue, len(views))
	shared := sharedContents(views, keep)
	_, short := f.room()
	for start := 0; start < len(views); {
		var jobs []*job
		var at []int
		for ; start < len(views) && len(jobs) < writeTogether; start++ {
			v := &views[start]
			q := f.of(v.number)
			if q.known && q.version == v.version && (q.short || !short) {
				entries[start] = q.entry
				continue
			}
			jobs, at = append(jobs, &job{view: v, queue: q}), append(at, start)
		}
		if err := f.append(jobs); err != nil {
			return nil, err
		}
		for i, j := range jobs {
			j.install(keep, shared, hold)
			if err := f.describe(j, hold, damaged); err != nil {
				return nil, err
			}
			entries[at[i]] = j.queue.entry
		}
	}
	return entries, nil
}

// removeDeletedQueues removes the files of the queues that are not among the views.
func (f *messageFiles) forgetOthers(views []queueView) {
	for number, q := range f.queues {
		_, found := slices.BinarySearchFunc(views, number, func(v queueView, n uint64) int { return cmp.Compare(v.number, n) })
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
func (f *messageFiles) append(jobs []*job) (err error) {
	defer func() {
		if err == nil {
			return
		}
		for _, j := range jobs {
			j.queue.open = 0
			for _, made := range j.made { // no message refers to these files yet
				if _, whole := j.queue.files[made]; whole {
					f.drop(j.view.number, j.queue, made)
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
	return finish(jobs)
}

// appendQueue writes the unwritten messages of one queue. The caller must finish the last file.
//
// Like the other long loops of a snapshot, it yields between chunks. The Go runtime preempts only
// after 10 to 20 ms, which would delay Apply by that much on a machine with few CPUs.
func (f *messageFiles) appendQueue(j *job) error {
	roll, rolled := f.roll(), false
	unwritten := 0
	for _, c := range j.view.chunks {
		unwritten += c.unwritten
	}
	j.places = make([]place, 0, unwritten) // copying a huge slice to grow it is not preemptible
	for _, c := range j.view.chunks {
		if c.unwritten == 0 {
			continue
		}
		runtime.Gosched()
		for i := range c.slots {
			s := &c.slots[i]
			if !c.keeps(i) || s.file != 0 {
				continue
			}
			if w := j.writer; w != nil && w.Length() >= roll {
				j.writer, rolled = nil, true
				if err := j.queue.close(w); err != nil {
					return err
				}
			}
			if j.writer == nil {
				w, err := f.writer(j, !rolled, roll)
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
			j.places = append(j.places, place{sequence: e.Sequence, offset: e.Offset, length: e.Length, file: j.writer.Number()})
		}
	}
	return nil
}

// rollSize returns the file size at which a new file is started.
func (f *messageFiles) roll() int64 {
	room, _ := f.room()
	return min(f.rollBytes, max(room/roomParts, leastRoll))
}

// openWriter reopens the queue's last file if that is allowed and it is below the roll size, and
// otherwise creates a new file.
func (f *messageFiles) writer(j *job, mayContinue bool, roll int64) (*store.Writer, error) {
	q := j.queue
	if file, ok := q.files[q.open]; ok && mayContinue && file.Length < roll {
		return f.dir.Continue(j.view.number, file)
	}
	w, err := f.create(j.view.number, q)
	if err == nil {
		j.made = append(j.made, w.Number())
	}
	return w, err
}

func (f *messageFiles) create(number uint64, q *queueFiles) (*store.Writer, error) {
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
func finish(jobs []*job) error {
	errs := make([]error, len(jobs))
	files := make([]store.File, len(jobs))
	turn := make(chan struct{}, syncTogether)
	var wait sync.WaitGroup
	for i, j := range jobs {
		if j.writer == nil {
			continue
		}
		if j.writer.Unsynced() > smallSync {
			files[i], errs[i] = j.writer.Finish()
			continue
		}
		turn <- struct{}{}
		wait.Go(func() {
			files[i], errs[i] = j.writer.Finish()
			<-turn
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

// record returns the file record of the message at position, whose content must be in memory.
func (c *chunk) record(position int) store.Record {
	of := c.slots[position].content
	return store.Record{Sequence: c.first() + uint64(position), Hash: of.hash, ID: of.id, Transient: of.transient, Deaths: of.deaths, Priority: levelCode(c.slots[position].state),
		Came: c.cameAt(position), Expires: c.expiresAt(position), Exchange: of.exchange, RoutingKey: of.routingKey, Properties: of.properties, Body: of.body}
}

// updateEntry compacts a queue's files where worthwhile and rebuilds its manifest entry.
func (f *messageFiles) describe(j *job, hold func(uint64, func(*messages)), damaged func(*store.Damage)) error {
	q, v := j.queue, j.view
	q.known = false
	entry, files, spans := entryOf(v, j.places, q.spans)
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
	more, err := f.collect(v.number, q, hold, damaged)
	if err != nil {
		return err
	}
	if more {
		f.more.Store(true)
	}
	for _, file := range q.files {
		entry.Files = append(entry.Files, file)
	}
	sortFiles(entry.Files)
	entry.NextFile = q.next
	q.entry, q.version, q.known = entry, v.version, !more
	return nil
}

func (f *messageFiles) drop(number uint64, q *queueFiles, file uint32) {
	delete(q.files, file)
	if q.open == file {
		q.open = 0
	}
	f.dir.Remove(number, file)
}
