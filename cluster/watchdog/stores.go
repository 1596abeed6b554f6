package watchdog

import (
	"errors"

	"github.com/hashicorp/raft"
)

type logStore struct {
	w       *Watchdog
	s       raft.LogStore
	inParts bool
}

var _ raft.MonotonicLogStore = (*logStore)(nil)

func (l *logStore) do(op string, write bool, expected func(error) bool, f func() error) error {
	return l.w.do(call{op, write, l.inParts}, expected, f)
}

func (l *logStore) IsMonotonic() bool {
	m, ok := l.s.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

func (l *logStore) FirstIndex() (i uint64, err error) {
	err = l.do("FirstIndex", false, never, func() (err error) { i, err = l.s.FirstIndex(); return })
	return
}

func (l *logStore) LastIndex() (i uint64, err error) {
	err = l.do("LastIndex", false, never, func() (err error) { i, err = l.s.LastIndex(); return })
	return
}

// GetLog blocks after a read failure until the node is being stopped, because Raft would panic on
// the error and kill the process before the cause is logged. It then returns a no-op entry, only so
// that Raft can shut down.
func (l *logStore) GetLog(index uint64, log *raft.Log) error {
	absent := func(err error) bool { return errors.Is(err, raft.ErrLogNotFound) }
	err := l.do("GetLog", false, absent, func() error { return l.s.GetLog(index, log) })
	if err != nil && !absent(err) && l.w.Hold() {
		*log = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}

func (l *logStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// maxWrite limits the entry data, in bytes, passed to one watched StoreLogs call; a larger entry is
// passed alone. A lagging follower receives 64 entries of 1 MiB at once, and writing them in one
// call could exceed the time limit on a slow disk.
const maxWrite = 4 << 20

// StoreLogs writes the entries in batches of at most maxWrite bytes. After a failure some may be
// stored, which is safe: Raft treats none as stored, and the node stops.
func (l *logStore) StoreLogs(logs []*raft.Log) error {
	for len(logs) > 0 {
		n, size := 1, len(logs[0].Data)
		for n < len(logs) && size+len(logs[n].Data) <= maxWrite {
			size += len(logs[n].Data)
			n++
		}
		if err := l.do("StoreLogs", true, never, func() error { return l.s.StoreLogs(logs[:n]) }); err != nil {
			return err
		}
		logs = logs[n:]
	}
	return nil
}

func (l *logStore) DeleteRange(min, max uint64) error {
	return l.do("DeleteRange", true, never, func() error { return l.s.DeleteRange(min, max) })
}

type stableStore struct {
	w *Watchdog
	s raft.StableStore
}

// notFound reports whether err means a missing key. Like Raft, it compares the error's text.
func notFound(err error) bool { return err.Error() == "not found" }

func (s *stableStore) Set(key, value []byte) error {
	return s.w.do(call{op: "Set", write: true}, never, func() error { return s.s.Set(key, value) })
}

func (s *stableStore) Get(key []byte) (v []byte, err error) {
	err = s.w.do(call{op: "Get"}, notFound, func() (err error) { v, err = s.s.Get(key); return })
	return
}

// SetUint64 blocks after a failure to store the current term until the node is being stopped,
// because Raft would panic on the error and kill the process before the cause is logged. It then
// returns nil, only so that Raft can shut down. This is safe because all later writes fail, so the
// node cannot vote or append, and its transport is closed.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	err := s.w.do(call{op: "SetUint64", write: true}, never, func() error { return s.s.SetUint64(key, value) })
	if err != nil && string(key) == currentTerm && s.w.Hold() {
		return nil
	}
	return err
}

// currentTerm is the key under which Raft stores its term.
const currentTerm = "CurrentTerm"

func (s *stableStore) GetUint64(key []byte) (v uint64, err error) {
	err = s.w.do(call{op: "GetUint64"}, notFound, func() (err error) { v, err = s.s.GetUint64(key); return })
	return
}
