package fsm

import (
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/warrenmq/warren/fsm/internal/base/spool"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Limits on the log entries that are buffered while a state is transferred from another node.
const (
	maxBufferedBytes = 256 << 20 // for a machine without files
	spoolMemoryBytes = 8 << 20   // for a machine with files; the rest goes to spoolDir
	// replayFlushBytes is the amount of replayed log after which its messages are written to files.
	replayFlushBytes = 32 << 20
)

// spoolDir is the subdirectory of Options.Dir for buffered entries.
const spoolDir = "transfer"

// Export writes the whole state at one index as a stream that Replace can read. Apply continues
// while the stream is written.
func (m *Machine) Export(w io.Writer) (index uint64, err error) { return m.export(w, false) }

// ExportToPeer is like Export, but a body that several queues share stays shared. OpenExport cannot
// read the result.
func (m *Machine) ExportToPeer(w io.Writer) (index uint64, err error) { return m.export(w, true) }

func (m *Machine) export(w io.Writer, segments bool) (index uint64, err error) {
	s, err := m.takeSnapshot()
	if err != nil {
		return 0, err
	}
	defer s.release()
	defer s.PinLog()()
	return s.index, s.WriteStream(w, s.PlanStream(segments))
}

// Replace replaces the whole state with an exported one. Apply then skips entries up to that
// state's index. Replace fails if the export is older than the current state and the entries
// buffered since the call to Keep do not close the gap. On any failure the current state is kept.
func (m *Machine) Replace(r io.Reader) error {
	buffer := m.currentBuffer()
	if buffer == nil {
		return m.restore(r, true)
	}
	err := m.restore(&abortingReader{r, buffer.entries}, true)
	// A failed buffer aborts the stream, which restore reports as corrupt. Return the cause instead.
	switch cause := buffer.entries.Err(); {
	case err == nil || cause == nil:
		return err
	case errors.Is(cause, spool.ErrFull):
		return ErrOutrun
	default:
		return cause
	}
}

// ErrOutrun is returned by Replace when a machine without files applied more entries during the
// state transfer than it can buffer in memory (see Keep).
var ErrOutrun = errors.New("too many entries were applied during the state transfer to catch up")

// entryBuffer holds the entries applied since Keep was called.
type entryBuffer struct {
	from    uint64 // index of the last entry applied before buffering began
	entries *spool.Spool
}

// Keep makes the machine buffer the entries it applies until release is called. A state requested
// from another node after this call may be stale when it arrives, and Replace uses the buffered
// entries to bring it up to date. Only disk space limits the buffer, or 256 MiB if the machine has
// no files. Only one caller may use Keep at a time.
func (m *Machine) Keep() (release func()) {
	opt := spool.Options{MemoryBytes: maxBufferedBytes}
	if m.root != nil {
		opt = spool.Options{Files: m.options.Files, Dir: path.Join(m.options.Dir, spoolDir),
			MemoryBytes: spoolMemoryBytes, Free: m.options.Free}
	}
	entries := spool.New(opt)
	m.applying.Lock()
	defer m.applying.Unlock()
	m.buffer = &entryBuffer{from: stateOf(m).index, entries: entries}
	return func() {
		m.applying.Lock()
		m.buffer = nil
		m.applying.Unlock()
		entries.Close()
	}
}

func (m *Machine) currentBuffer() *entryBuffer {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.buffer
}

// abortingReader fails as soon as buffered entries are lost, because the rest of the transferred
// state would be useless.
type abortingReader struct {
	io.Reader
	entries *spool.Spool
}

func (r *abortingReader) Read(b []byte) (int, error) {
	if err := r.entries.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}

// replayer applies buffered entries to a state that was received from another node and is not in
// use yet.
type replayer struct {
	machine   *Machine // holds the received state
	unwritten int      // bytes of log replayed since the messages were last written to files
}

func newReplayer(o Options, root *msgstore.Root, s *state, files *msgstore.Files) *replayer {
	o.Observer, o.BodyMemory = nil, 1 // the state in use still occupies the body cache
	return &replayer{machine: &Machine{options: o, root: root, opaqueState: s, files: files}}
}

// approach replays entries while the node keeps applying new ones, until few remain or the replay
// stops gaining. This shortens the time for which finish blocks Apply.
func (r *replayer) approach(b *entryBuffer) error {
	if b == nil || stateOf(r.machine).index < b.from {
		return nil
	}
	for left := b.entries.Bytes(); left > spoolMemoryBytes; {
		before := left
		if err := r.replay(b.entries, left); err != nil {
			return err
		}
		if left = b.entries.Bytes(); left >= before {
			break
		}
	}
	return nil
}

// finish brings the state up to index, the last one that the node has applied. The caller must
// block Apply.
func (r *replayer) finish(b *entryBuffer, index uint64) error {
	at := stateOf(r.machine).index
	if at >= index {
		return nil
	}
	if b == nil || at < b.from {
		return fmt.Errorf("received state is at index %d, behind the local state at index %d", at, index)
	}
	if err := r.replay(b.entries, b.entries.Bytes()); err != nil {
		return err
	}
	return b.entries.Err()
}

// replay applies entries until it has taken at least the given number of bytes, or all of them.
func (r *replayer) replay(entries *spool.Spool, bytes int64) error {
	for bytes > 0 {
		batch, err := entries.Next()
		if err != nil || len(batch) == 0 {
			return err
		}
		for _, e := range batch {
			results, err := r.machine.Apply(e.Index, e.Term, e.Data)
			if err != nil {
				return err
			}
			r.machine.Recycle(results)
			r.unwritten += len(e.Data)
			bytes -= int64(len(e.Data))
		}
		if r.unwritten >= replayFlushBytes && r.machine.files != nil {
			if err := r.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush writes the messages in memory to their files, as a snapshot does.
func (r *replayer) flush() error {
	s, err := r.machine.takeSnapshot()
	if err != nil {
		return err
	}
	defer s.release()
	r.unwritten = 0
	return s.Persist(discardSink{})
}

// discardSink is a FileSink that keeps nothing.
type discardSink struct{}

func (discardSink) Write(b []byte) (int, error)    { return len(b), nil }
func (discardSink) Refer(string, [][2]int64) error { return nil }

// ExportHead describes an export before it is written.
type ExportHead struct {
	Index        uint64
	FeatureLevel uint16
	Messages     uint64 // including those that are delayed or await dead-lettering, but not the trash
	Bytes        uint64 // the exact length of the export
}

// ExportIntact is like Export, for a copy that cannot be repaired: it fails if a message is corrupt
// or a restore is in progress. It captures the state, calls open, and writes the export to the
// writer that open returns. From feature level 18, it writes a body once for all its queues.
func (m *Machine) ExportIntact(open func(ExportHead) (io.Writer, error)) error {
	s, level, err := m.snapshotOutsideRestore()
	if err != nil {
		return err
	}
	defer s.release()
	defer s.PinLog()()
	*s.key = "" // see ConsoleKey
	manifest := s.PlanBackup()
	var length byteCounter
	_ = manifest.Write(&length) // a byteCounter never fails
	head := ExportHead{Index: s.index, FeatureLevel: level, Bytes: uint64(length) + uint64(manifest.GroupBytes)}
	for _, q := range manifest.Queues {
		head.Messages += q.Count
		for _, f := range q.Files {
			for _, e := range f.Live {
				head.Bytes += uint64(e.To - e.From)
			}
		}
	}
	head.Messages -= s.trashed
	w, err := open(head)
	if err != nil {
		return err
	}
	return s.WriteStream(w, manifest)
}

func (m *Machine) snapshotOutsideRestore() (s *snapshot, level uint16, err error) {
	m.applying.Lock() // no entry is applied between the check and the snapshot
	defer m.applying.Unlock()
	if stateOf(m).pending != nil {
		return nil, 0, errors.New("a restore is in progress")
	}
	s, err = m.takeSnapshot()
	return s, m.FeatureLevel(), err
}

// byteCounter counts and discards what is written to it.
type byteCounter uint64

func (c *byteCounter) Write(b []byte) (int, error) {
	*c += byteCounter(len(b))
	return len(b), nil
}
