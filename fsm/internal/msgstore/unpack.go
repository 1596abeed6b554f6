package msgstore

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// minSyncBytes is the least data for which a transfer waits for an fsync.
const minSyncBytes = 1 << 20

// unpacker is the state of one transfer. The sender gives up if the stream stalls (rule 20), so read
// does no work that the bytes of the stream do not bound, and leaves the rest to finish.
type unpacker struct {
	manifest *store.Manifest // the sender's
	base     *store.Manifest // empty if there are no files to reuse
	source   FileSource      // of the base
	out      Restored        // holds the new directory
	unsynced map[string]bool // paths of the files whose last fsync was skipped

	segments    []receivedSegment // parallel to manifest.Segments
	queues      []receivedQueue   // parallel to manifest.Queues
	space       int64             // bytes available for records
	recordBytes int64             // bytes that the missing records take
	measuring   bool              // the transfer cannot succeed, so nothing more is written
	frame       []byte            // reused for each record
}

type receivedSegment struct {
	local          store.Segment // numbered after those of the base
	stored, needed bool
}

type receivedQueue struct {
	written   fileList
	reused    SequenceSet // the messages that the base must provide
	reusedSum uint64      // of their entrySum
}

// entrySum covers the fields of an entry that are the same on every node.
func entrySum(e store.Entry) uint64 {
	h := digest.Mix(digest.Mix(e.Hash, e.Sequence), uint64(fixedState(e.Priority, e.Transient)))
	return digest.Mix(digest.Mix(h, uint64(e.Expires)), uint64(e.Came))
}

func newUnpacker(t Transfer, m *store.Manifest, space int64) (*unpacker, error) {
	u := &unpacker{manifest: m, base: new(store.Manifest), source: sourceOf(t.Base), space: space,
		unsynced: map[string]bool{}, queues: make([]receivedQueue, len(m.Queues))}
	if u.source != nil {
		if base, err := store.ReadManifest(t.Base); err == nil && refersToFiles(u.source, base) {
			u.base, base.State = base, nil
		}
	}
	dir, err := store.NewDir(u.deferSmallSyncs(t.FS), t.Dir)
	if err != nil {
		return nil, err
	}
	files := newFiles(dir, Options{})
	u.out.Files, u.out.shareFiles = files, t.ShareFiles(m.State)
	for _, q := range u.base.Queues {
		for _, f := range q.Files {
			files.nextShared = max(files.nextShared, f.Number+1)
		}
	}
	var number uint32
	if n := len(u.base.Segments); n > 0 {
		number = u.base.Segments[n-1].Number
	}
	for _, s := range m.Segments {
		number++
		u.segments = append(u.segments, receivedSegment{local: store.Segment{Number: number, Length: s.Length}})
	}
	return u, nil
}

// deferSmallSyncs leaves the fsyncs of small files to finish.
func (u *unpacker) deferSmallSyncs(files vfs.FS) vfs.FS {
	written := 0
	return vfs.Hook(files, func(op vfs.Op, name string, size int, call func(int) error) error {
		switch {
		case op == vfs.OpWrite:
			written += size
		case op == vfs.OpSync && written < minSyncBytes:
			u.unsynced[name] = true
			return nil
		case op == vfs.OpSync:
			written = 0
		}
		return call(size)
	})
}

func (u *unpacker) close() {
	if w := u.out.sharedWriter; w != nil {
		w.Abandon()
	}
	u.out.Files.Close()
}

// baseQueue returns a queue of the base, or the zero value.
func (u *unpacker) baseQueue(number uint64) store.Queue {
	byNumber := func(q store.Queue, n uint64) int { return cmp.Compare(q.Number, n) }
	if i, found := slices.BinarySearchFunc(u.base.Queues, number, byNumber); found {
		return u.base.Queues[i]
	}
	return store.Queue{}
}

// read reads the stream after its manifest, and writes what the base lacks.
func (u *unpacker) read(in *bufio.Reader) (err error) {
	for _, s := range u.segments {
		if s.stored && !u.measuring {
			err = u.out.Files.dir.WriteSegment(s.local, in)
		} else {
			_, err = io.CopyN(io.Discard, in, s.local.Length)
		}
		if err != nil {
			return fmt.Errorf("receive linked segment: %w", err)
		}
	}
	for i := range u.queues {
		q := &u.manifest.Queues[i]
		if err := u.readQueue(in, q, &u.queues[i]); err != nil {
			return fmt.Errorf("receive queue %d: %w", q.Number, err)
		}
		if err := u.out.rollShared(i == len(u.queues)-1); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) readQueue(in *bufio.Reader, q *store.Queue, got *receivedQueue) (err error) {
	own := u.baseQueue(q.Number)
	w := recordWriter{restored: &u.out, queue: &queueFiles{number: q.Number, next: max(own.NextFile, 1)},
		small: u.out.shareFiles && u.out.Files.isSmall(fileList(q.Files).live())}
	defer w.abandon()
	var live entryBuilder
	var record store.Record
	for _, f := range q.Files {
		for left := f.LiveBytes(); left > 0; {
			if u.frame, err = readFrame(in, u.frame, left, 0); err != nil {
				return err
			}
			left -= int64(len(u.frame))
			if _, problem := store.DecodeStored(u.frame, &record); problem != "" {
				return fmt.Errorf("%w: %s", ErrCorruptStream, problem)
			}
			if record.Sequence <= own.Last { // a removed message never returns, so the base has it
				got.reused.Add(record.Sequence)
				got.reusedSum += entrySum(record.Entry())
			} else if err := u.write(&w, &record, &live); err != nil {
				return err
			}
		}
	}
	if err := w.finish(); err != nil {
		return err
	}
	got.written, q.NextFile = w.queue.files, w.queue.next
	for i, f := range live.files {
		got.written[i].Live, got.written[i].Valid = f.Live, f.Valid
	}
	return nil
}

// write appends the current frame, whose record the base lacks, and adds it to live.
func (u *unpacker) write(w *recordWriter, record *store.Record, live *entryBuilder) error {
	frame := u.frame
	if record.Reference.Segment != 0 {
		i, found := findSegment(u.manifest.Segments, record.Reference.Segment)
		if !found {
			return fmt.Errorf("%w: %s", ErrCorruptStream, bodyOutside)
		}
		s := &u.segments[i]
		s.needed, u.measuring = true, u.measuring || !s.stored
		record.Reference.Segment = s.local.Number
		frame = record.AppendFrame(make([]byte, 0, len(frame)))
	}
	u.recordBytes += int64(len(frame)) + indexEntryBytes
	if u.measuring = u.measuring || u.recordBytes > u.space; u.measuring {
		return nil
	}
	e, file, err := w.append(frame, record)
	live.add(span{file: file, messages: 1, extent: extentOf(e)})
	return err
}

func extentOf(e store.Entry) store.Extent {
	return store.Extent{From: e.Offset, To: e.Offset + int64(e.Length)}
}

// finish adds the files of the base, verifies all messages, and writes the snapshot.
func (u *unpacker) finish(t Transfer) error {
	for _, name := range slices.Sorted(maps.Keys(u.unsynced)) {
		if err := store.SyncFile(t.FS, name); err != nil {
			return err
		}
	}
	m, used := u.manifest, map[uint32]bool{}
	m.Segments = slices.Clone(u.base.Segments)
	for _, s := range u.segments {
		m.Segments = append(m.Segments, s.local)
	}
	bodies := bodyReader{segments: m.Segments, verified: map[uint64]slotSet{}, read: func(i int, at store.Extent) ([]byte, error) {
		s := m.Segments[i]
		if i < len(u.base.Segments) && !used[s.Number] {
			if err := u.adoptSegment(t.FS, s); err != nil {
				return nil, err
			}
		}
		used[s.Number] = true
		return u.out.Files.dir.Read(store.Segments, s.Number, at.From, at.To)
	}}
	for i := range u.queues {
		q, got := &m.Queues[i], &u.queues[i]
		files, err := u.reuse(q.Number, got)
		if err == nil {
			err = u.verify(q.Number, files, bodies)
		}
		if err != nil {
			return blame(errUnusableBase, err)
		}
		if len(m.Segments) > 0 { // the records themselves were verified in the stream
			if err := u.verify(q.Number, got.written, bodies); err != nil {
				return blame(ErrCorruptStream, err)
			}
		}
		for _, f := range got.written {
			files.put(f)
		}
		q.Files = files
	}
	m.Segments = slices.DeleteFunc(m.Segments, func(s store.Segment) bool { return !used[s.Number] })
	if err := m.Write(t.Sink); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	return u.out.Files.refer(t.Sink.(FileSink), m)
}

func (u *unpacker) adoptSegment(files vfs.FS, s store.Segment) error {
	if err := u.out.adoptFile(u.source, store.Segments, store.File{Number: s.Number}); err != nil {
		return err
	}
	return checkSegment(files, u.out.Files.dir.Path(store.Segments, s.Number), s)
}

// reuse links a queue's files from the base, and returns them with only the reused messages live.
func (u *unpacker) reuse(queue uint64, got *receivedQueue) (files fileList, err error) {
	if got.reused.Len() == 0 {
		return nil, nil
	}
	var sum uint64
	for _, f := range u.baseQueue(queue).Files {
		// Another queue may have linked a shared file already.
		if err := u.out.adoptFile(u.source, queue, f); err != nil && (!store.IsShared(f.Number) || !errors.Is(err, fs.ErrExist)) {
			return nil, err
		}
		entries, err := u.out.Files.dir.ReadIndex(queue, f)
		if err != nil {
			return nil, err
		}
		f.Live, f.Valid = nil, 0
		for _, e := range entries {
			if got.reused.has(e.Sequence) {
				f.Live, f.Valid, sum = appendExtent(f.Live, extentOf(e)), f.Valid+1, sum+entrySum(e)
			}
		}
		if f.Valid > 0 {
			files.put(f)
		}
	}
	if sum != got.reusedSum {
		return nil, fmt.Errorf("%w: queue %d differs", errUnusableBase, queue)
	}
	return files, nil
}

// verify reads the live records of a queue's files, and their bodies.
func (u *unpacker) verify(queue uint64, files fileList, bodies bodyReader) error {
	dir := u.out.Files.dir
	for _, f := range files {
		err := dir.Records(queue, f, func(frame []byte, r *store.Record, at int64) error {
			if r.Reference.Segment == 0 {
				return nil
			}
			problem, err := bodies.decode(frame, r)
			if problem != "" {
				return &store.Damage{File: store.FileName(queue, f.Number), Offset: at, Queue: queue, What: problem}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
