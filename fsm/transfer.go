package fsm

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// maxBufferedBytes limits the log entries buffered while a state is transferred from another node.
const maxBufferedBytes = 256 << 20

// Export writes the whole state at one index as a stream that Replace can read. Apply continues
// while the stream is written.
func (m *Machine) Export(w io.Writer) (index uint64, err error) {
	s, err := m.takeSnapshot()
	if err != nil {
		return 0, err
	}
	defer s.release()
	return s.index, s.Stream(w)
}

// Replace replaces the whole state with an exported one. Apply then skips entries up to that
// state's index. Replace fails if the export is older than the current state and the entries
// buffered since the call to Keep do not close the gap. On any failure the current state is kept.
func (m *Machine) Replace(r io.Reader) error {
	err := m.restore(m.abortOnOverflow(r), true)
	if errors.Is(err, ErrOutrun) {
		return ErrOutrun // return it unwrapped, because the wrapping error reports the aborted stream as corrupt
	}
	return err
}

// ErrOutrun is returned by Replace when more entries were applied during the state transfer than
// the machine can buffer (see Keep). A transfer from a different node would fail in the same way.
var ErrOutrun = errors.New("too many entries were applied during the state transfer to catch up")

// entryBuffer holds, in order, the entries applied since Keep was called, up to maxBufferedBytes.
type entryBuffer struct {
	from       uint64 // index of the last entry applied before buffering began
	entries    []bufferedEntry
	bytes      int
	overflowed atomic.Bool // the limit was exceeded and the entries were discarded
}

type bufferedEntry struct {
	index, term uint64
	entry       []byte
}

func (k *entryBuffer) add(index, term uint64, entry []byte) {
	if k.bytes += len(entry); k.bytes > maxBufferedBytes {
		k.entries = nil
		k.overflowed.Store(true)
		return
	}
	k.entries = append(k.entries, bufferedEntry{index, term, entry})
}

// Keep makes the machine buffer the entries it applies until release is called. A state requested
// from another node after this call may be stale when it arrives, and Replace uses the buffered
// entries to bring it up to date. Only one caller may use Keep at a time.
func (m *Machine) Keep() (release func()) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.buffer = &entryBuffer{from: m.state.index}
	return func() {
		m.applying.Lock()
		defer m.applying.Unlock()
		m.buffer = nil
	}
}

// abortOnOverflow wraps the stream of a transferred state so that reads fail as soon as the entry
// buffer overflows, because the rest of the transfer would be useless.
func (m *Machine) abortOnOverflow(r io.Reader) io.Reader {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.buffer == nil {
		return r
	}
	return &overflowReader{r, m.buffer}
}

type overflowReader struct {
	io.Reader
	buffer *entryBuffer
}

func (r *overflowReader) Read(b []byte) (int, error) {
	if r.buffer.overflowed.Load() {
		return 0, ErrOutrun
	}
	return r.Reader.Read(b)
}

// catchUp brings next, a state received from another node, up to date by replaying the later
// entries that this node has already applied. The caller must hold m.applying.
func (m *Machine) catchUp(next *state) error {
	now := m.state.index
	if next.index >= now {
		return nil
	}
	k := m.buffer
	if k != nil && k.overflowed.Load() {
		return ErrOutrun
	}
	if k == nil || next.index < k.from {
		return fmt.Errorf("received state is at index %d, behind the local state at index %d", next.index, now)
	}
	for _, e := range k.entries {
		if e.index <= next.index {
			continue
		}
		if _, _, err := next.apply(e.index, e.term, e.entry, new(hashRing), nil); err != nil {
			return err
		}
	}
	next.exchangesChanged, next.ttlChanged = false, false
	return nil
}
