package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	readOnly       = os.O_RDONLY
	fileHeaderSize = 32
	fileMagic      = "WRNMSG\x00\x01" // the last byte is the format version
	// writeBuffer is the number of bytes that a Writer buffers per write call.
	writeBuffer = 256 << 10
	// syncStep is the number of unsynced bytes at which a Writer calls fsync. It is small because
	// the Raft log's fsyncs queue behind any other data in flight to the disk.
	syncStep = 2 << 20
	// blockEntries is the maximum number of entries in an index block.
	blockEntries = 1 << 16
	// firstBlockRead is the size, in bytes, up to which an index block is read with one call.
	firstBlockRead = 4 << 10
)

// Extent is the half-open byte range [From, To) of a file.
type Extent struct{ From, To int64 }

// File describes a message file, or one queue's section of a shared file, in a manifest.
type File struct {
	Number  uint32
	Length  int64    // bytes that belong to the snapshot; later bytes are ignored
	Index   int64    // offset of the last index block; 0 if there is none
	Records uint64   // number of records, including those of removed messages
	Valid   uint64   // number of records whose messages are still in the queue
	Live    []Extent // byte ranges of the records still in use, ascending and not adjacent
}

// LiveBytes returns the total size of the live records.
func (f *File) LiveBytes() int64 {
	var n int64
	for _, e := range f.Live {
		n += e.To - e.From
	}
	return n
}

// DeadBytes estimates the space that compaction would reclaim: everything except the header, the
// live records and the fixed part of the index entries.
func (f *File) DeadBytes() int64 {
	return max(0, f.Length-fileHeaderSize-f.LiveBytes()-int64(f.Records)*entryBytes)
}

// encodeFileHeader returns the header of a message file.
func encodeFileHeader(queue uint64, number uint32) []byte {
	b := append(make([]byte, 0, fileHeaderSize), fileMagic...)
	b = little.AppendUint64(b, queue)
	b = little.AppendUint32(b, number)
	b = append(b, 0, 0, 0, 0, 0, 0, 0, 0)
	return little.AppendUint32(b, checksum(b))
}

// Writer appends to one message file. It is not safe for concurrent use. After an error the file
// must not be written again, because its contents beyond the recorded length are unknown.
type Writer struct {
	queue       uint64
	file        File
	out         vfs.File
	startLength int64  // length of the file when the Writer opened it
	remove      func() // removes the file; nil unless the Writer created it
	buffers
	entries uint32    // in the index block under construction
	written int64     // offset up to which the file has been written
	synced  int64     // offset up to which the file is known to be fsynced
	pace    *vfs.Pace // may be nil
	err     error
}

// buffers holds a Writer's reusable memory. It is pooled because regrowing it for each file would
// add about 10% to the cost of a snapshot.
type buffers struct {
	buf   []byte // frames not yet written
	block []byte // index block under construction, with space reserved for its headers
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

// release returns the buffers to the pool. The Writer must not be used afterwards.
func (w *Writer) release() {
	m := buffers{w.buf[:0], w.block[:0]}
	w.buffers = buffers{}
	bufferPool.Put(&m)
}

// Create creates a message file. It fails with fs.ErrExist if the file exists. queue is 0 for a
// shared file.
func (d *Dir) Create(queue uint64, number uint32) (*Writer, error) {
	if err := d.fs.MkdirAll(d.shard(queue, number), 0o750); err != nil {
		return nil, fmt.Errorf("create message directory: %w", err)
	}
	out, err := d.fs.OpenFile(d.Path(queue, number), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("create message file: %w", err)
	}
	remove := func() { _ = d.fs.Remove(d.Path(queue, number)) }
	w := &Writer{queue: queue, file: File{Number: number, Length: fileHeaderSize}, out: out, remove: remove, buffers: *bufferPool.Get().(*buffers)}
	w.buf = append(w.buf, encodeFileHeader(queue, number)...)
	return w, nil
}

// Continue reopens a file that this process created and synced, to append at its recorded length.
func (d *Dir) Continue(queue uint64, f File) (*Writer, error) {
	out, err := d.fs.OpenFile(d.Path(queue, f.Number), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("open message file: %w", err)
	}
	f.Live = nil
	return &Writer{queue: queue, file: f, out: out, startLength: f.Length, written: f.Length, synced: f.Length, buffers: *bufferPool.Get().(*buffers)}, nil
}

// Append writes a record and returns its index entry.
func (w *Writer) Append(r *Record) (Entry, error) {
	e := r.Entry()
	if len(r.Body) > writeBuffer {
		w.buf = r.AppendHead(w.buf)
		w.flush()
		w.write(r.Body)
		return w.index(e, int(r.FrameSize()))
	}
	before := len(w.buf)
	w.buf = r.AppendFrame(w.buf)
	return w.index(e, len(w.buf)-before)
}

// AppendFrame writes a frame copied from another file. r is the frame's decoded record.
func (w *Writer) AppendFrame(frame []byte, r *Record) (Entry, error) {
	e := r.Entry()
	if len(frame) > writeBuffer {
		w.flush()
		w.write(frame)
	} else {
		w.buf = append(w.buf, frame...)
	}
	return w.index(e, len(frame))
}

func (w *Writer) index(e Entry, length int) (Entry, error) {
	e.Offset, e.Length = w.file.Length, uint32(length)
	w.file.Length += int64(length)
	w.file.Records++
	if len(w.block) == 0 {
		w.block = append(w.block, make([]byte, frameHeaderSize+blockHeaderSize)...)
	}
	w.block = appendEntry(w.block, e)
	w.entries++
	if len(w.block) >= frameHeaderSize+blockHeaderSize+blockEntries*entryBytes {
		w.closeBlock()
	}
	if len(w.buf) >= writeBuffer {
		w.flush()
	}
	return e, w.err
}

// closeBlock writes an index block for the records appended since the previous block.
func (w *Writer) closeBlock() {
	if len(w.block) == 0 {
		return
	}
	p := w.block[frameHeaderSize:]
	p[0] = kindIndex
	little.PutUint32(p[4:], w.entries)
	little.PutUint64(p[8:], uint64(w.file.Index))
	w.file.Index = w.file.Length
	w.file.Length += int64(len(w.block))
	sealFrame(w.block, 0)
	if len(w.buf)+len(w.block) <= writeBuffer {
		w.buf = append(w.buf, w.block...)
	} else {
		w.flush()
		w.write(w.block)
	}
	w.block, w.entries = w.block[:0], 0
}

func (w *Writer) flush() {
	w.write(w.buf)
	if w.buf = w.buf[:0]; cap(w.buf) > 4*writeBuffer {
		w.buf = nil
	}
}

// write writes b in pieces of at most writeBuffer bytes. Short system calls limit how long other
// goroutines wait for a CPU.
func (w *Writer) write(b []byte) {
	for len(b) > 0 && w.err == nil {
		n := min(len(b), writeBuffer)
		w.writePiece(b[:n])
		b = b[n:]
	}
}

func (w *Writer) writePiece(b []byte) {
	if _, err := w.out.WriteAt(b, w.written); err != nil {
		w.err = fmt.Errorf("write message file %s: %w", w.out.Name(), err)
		return
	}
	w.written += int64(len(b))
	if w.written-w.synced >= syncStep {
		w.sync()
	}
	w.pace.Step()
}

// Paced makes each write before Finish a step of p. It returns w.
func (w *Writer) Paced(p *vfs.Pace) *Writer {
	w.pace = p
	return w
}

// Gentle is Paced with a Pace that is never behind. It remains for released callers.
func (w *Writer) Gentle() *Writer { return w.Paced(vfs.NewPace(func() bool { return false })) }

func (w *Writer) sync() {
	if w.err != nil {
		return
	}
	if err := w.out.Sync(); err != nil {
		w.err = fmt.Errorf("sync message file %s: %w", w.out.Name(), err)
	}
	w.synced = w.written
}

// SyncFile fsyncs a file that was closed without an fsync.
func SyncFile(files vfs.FS, name string) error {
	f, err := files.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Unsynced returns the number of bytes that Finish must sync, excluding the last index block.
func (w *Writer) Unsynced() int64 { return w.file.Length - w.synced }

// Length returns the file's current length, excluding the index block that Finish adds.
func (w *Writer) Length() int64 { return w.file.Length }

// Finish writes the last index block, syncs and closes the file, and returns its description. The
// caller must set Valid and Live. If a write or the fsync fails, Finish calls Abandon.
func (w *Writer) Finish() (File, error) {
	w.pace = nil // Writers that share it may finish concurrently
	w.closeBlock()
	w.flush()
	w.sync()
	if w.err != nil {
		w.Abandon()
		return w.file, w.err
	}
	if err := w.out.Close(); err != nil {
		w.err = fmt.Errorf("close message file %s: %w", w.out.Name(), err)
	}
	w.release()
	return w.file, w.err
}

// Abandon discards what the Writer wrote. It truncates a reopened file to its previous length and
// removes a newly created one. The number of a removed file must not be reused.
func (w *Writer) Abandon() {
	if w.remove == nil {
		_ = w.out.Truncate(w.startLength)
	}
	_ = w.out.Close()
	if w.remove != nil {
		w.remove()
	}
	w.release()
}

// ReadIndex returns the index entries of a file's live records in offset order. If an index block
// is corrupt, it scans the records instead. Every error is a *Damage, except a failure to open a
// file that exists.
func (d *Dir) ReadIndex(queue uint64, f File) ([]Entry, error) {
	name := d.Path(queue, f.Number)
	h, err := d.acquire(name)
	if errors.Is(err, ErrGone) {
		return nil, &Damage{File: name, Queue: queue, What: "the file is missing"}
	} else if err != nil {
		return nil, err
	}
	defer d.release(h)
	corruption := func(offset int64, problem string) error {
		return &Damage{File: name, Offset: offset, Queue: queue, What: problem}
	}
	// A section relies on its own checksums, so that one corrupt header does not affect every queue.
	if !IsShared(f.Number) {
		if err := checkHeader(h.file, queue, f, corruption); err != nil {
			return nil, err
		}
	}
	entries, err := readBlocks(h.file, f, corruption)
	if err != nil {
		entries, err = d.scan(queue, f)
	}
	var found *Damage
	if err != nil && !errors.As(err, &found) { // report an I/O error, such as a bad sector, as corruption
		err = corruption(f.Index, err.Error())
	}
	if err != nil {
		return nil, err
	}
	return filterLive(entries, f, corruption)
}

// checkHeader verifies the header and the size of a queue's own file.
func checkHeader(file vfs.File, queue uint64, f File, corruption func(int64, string) error) error {
	info, err := file.Stat()
	if err != nil {
		return corruption(0, err.Error())
	}
	if info.Size() < f.Length {
		return corruption(info.Size(), fmt.Sprintf("the file is truncated: expected %d bytes", f.Length))
	}
	first := make([]byte, fileHeaderSize)
	if err := readFull(file, first, 0); err != nil {
		return corruption(0, err.Error())
	}
	if string(first) != string(encodeFileHeader(queue, f.Number)) {
		return corruption(0, "the file header does not match the queue and file number")
	}
	return nil
}

// readBlocks follows the chain of index blocks from the last to the first.
func readBlocks(r io.ReaderAt, f File, corruption func(int64, string) error) ([]Entry, error) {
	var blocks [][]byte // payloads of the index blocks, last block first
	var total uint64
	for at, end := f.Index, f.Length; at != 0; {
		if at < fileHeaderSize || at+frameHeaderSize+blockHeaderSize > end {
			return nil, corruption(at, "index block offset is outside the file")
		}
		b := make([]byte, min(end-at, firstBlockRead))
		if err := readFull(r, b, at); err != nil {
			return nil, corruption(at, err.Error())
		}
		size, read := FrameLength(b), int64(len(b))
		if size > end-at {
			return nil, corruption(at, "index block extends past the end of the file")
		}
		if size > read {
			b = append(b, make([]byte, size-read)...)
			if err := readFull(r, b[read:], at+read); err != nil {
				return nil, corruption(at, err.Error())
			}
		}
		p, problem := openFrame(b)
		if problem != "" {
			return nil, corruption(at, problem)
		}
		count, previous, problem := parseBlockHeader(p)
		if problem != "" {
			return nil, corruption(at, problem)
		}
		if previous >= at {
			return nil, corruption(at, "index block points to a predecessor at or after its own offset")
		}
		blocks = append(blocks, p)
		total += count
		at, end = previous, at
	}
	if total != f.Records {
		return nil, corruption(f.Index, fmt.Sprintf("the index has %d records, but the manifest expects %d", total, f.Records))
	}
	all := make([]Entry, 0, total)
	for _, b := range slices.Backward(blocks) {
		var ok bool
		if all, ok = decodeBlock(b, all); !ok {
			return nil, corruption(f.Index, "index block entries do not match the block length")
		}
	}
	return all, nil
}

// scan rebuilds the index entries from the live records. It is the slow fallback for a corrupt
// index block.
func (d *Dir) scan(queue uint64, f File) ([]Entry, error) {
	entries := make([]Entry, 0, f.Valid)
	err := d.Records(queue, f, func(frame []byte, r *Record, at int64) error {
		e := r.Entry()
		e.Offset, e.Length = at, uint32(len(frame))
		entries = append(entries, e)
		return nil
	})
	return entries, err
}

// filterLive returns the entries that lie within f.Live and checks their count against f.Valid.
func filterLive(entries []Entry, f File, corruption func(int64, string) error) ([]Entry, error) {
	live, at := entries[:0], 0
	for _, e := range entries {
		for at < len(f.Live) && f.Live[at].To <= e.Offset {
			at++
		}
		if at < len(f.Live) && e.Offset >= f.Live[at].From && e.Offset+int64(e.Length) <= f.Live[at].To {
			live = append(live, e)
		}
	}
	if uint64(len(live)) != f.Valid {
		return nil, corruption(f.Index, fmt.Sprintf("the index has %d live records, but the manifest expects %d", len(live), f.Valid))
	}
	return live, nil
}

// readFull fills b from offset at. It returns io.ErrUnexpectedEOF if the file is too short.
func readFull(r io.ReaderAt, b []byte, at int64) error {
	n, err := r.ReadAt(b, at)
	if n == len(b) {
		return nil
	}
	if err == nil || err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Number returns the file's number.
func (w *Writer) Number() uint32 { return w.file.Number }
