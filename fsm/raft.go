package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/segment"
)

// FSM returns the machine's adapter for hashicorp/raft. Results reach the broker through the
// Observer. The response of a raft.ApplyFuture is nil, or a fatal error after which the process
// must end.
func (m *Machine) FSM() raft.FSM { return raftFSM{m} }

type raftFSM struct{ m *Machine }

func (f raftFSM) Apply(entry *raft.Log) any {
	_, err := f.ApplyAt(entry, segment.Position{}, false)
	return err
}

// ApplyAt applies an entry whose data is durable at a position of the log, where larger bodies then
// stay. With cache, they are also kept in memory for a while. Unless retained is true, the caller
// may reuse the entry's memory.
func (f raftFSM) ApplyAt(entry *raft.Log, at segment.Position, cache bool) (retained bool, err error) {
	if _, retained, err = f.m.applyAt(entry.Index, entry.Term, entry.Data, at, cache); err == nil {
		return retained, nil
	}
	err = fmt.Errorf("apply log entry: %w", err)
	if f.m.options.OnFatal == nil {
		panic(err)
	}
	f.m.options.OnFatal(err)
	return true, err
}

// StoreConfiguration does nothing. Without it, Raft would refuse to take a snapshot after a
// membership change (rule 16).
func (f raftFSM) StoreConfiguration(uint64, raft.Configuration) {}

// Snapshot captures the state by reference. See takeSnapshot for the cost.
func (f raftFSM) Snapshot() (raft.FSMSnapshot, error) {
	s, err := f.m.takeSnapshot()
	if err != nil {
		return nil, err
	}
	return raftSnapshot{s}, nil
}

// Restore replaces the state. After an error the machine refuses entries and snapshots until
// another Restore succeeds. At startup Raft then tries an older snapshot. When installing the
// leader's snapshot, Raft only logs the error, so the next entry ends the process instead of being
// applied to the old state.
func (f raftFSM) Restore(r io.ReadCloser) error {
	err := errors.Join(f.m.restore(r, false), r.Close())
	if err != nil {
		f.m.mu.Lock()
		f.m.failed = fmt.Errorf("the last restore failed: %w", err)
		f.m.mu.Unlock()
	}
	return err
}

// Receive stores the leader's snapshot in sink, which is a FileSink, without changing the state. It
// reuses the messages of base, which is the newest local snapshot or nil, and writes at most space
// bytes to the new directory dir. After an error, need is the space for another attempt, if that is
// known. Calls must not overlap.
func (f raftFSM) Receive(sink io.Writer, stream, base io.Reader, dir string, space int64) (need int64, err error) {
	m := f.m
	if m.root == nil {
		_, err = io.Copy(sink, stream)
		return 0, err
	}
	need, err = m.receiver.Receive(msgstore.Transfer{Stream: stream, Sink: sink, Base: base, FS: m.options.Files,
		Dir: dir, Space: space, ShareFiles: allowsSharedFiles})
	if errors.Is(err, msgstore.ErrCorruptStream) {
		m.corruptReceived.Add(1)
	} else if errors.Is(err, store.ErrNewerFormat) && m.options.OnFatal != nil {
		m.options.OnFatal(err)
	}
	return need, err
}

// Reset returns the machine to its initial state, so that the log can be replayed from its first
// entry. It is used at startup when no snapshot could be restored completely.
func (f raftFSM) Reset() error {
	f.m.applying.Lock()
	defer f.m.applying.Unlock()
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	old := f.m.files
	f.m.opaqueState, f.m.files, f.m.hashes, f.m.failed = genesis(), nil, hashRing{}, nil
	f.m.featureLevel.Store(0)
	publishDueHeaders(f.m)
	f.m.exchangesVersion.Add(1)
	if f.m.root != nil {
		f.m.files, f.m.failed = f.m.root.NewFiles()
	}
	if old != nil {
		old.Retire()
	}
	return f.m.failed
}

// Unreadable reports whether an error from Restore means that the snapshot itself is corrupt, so
// that retrying it will fail again. It is false for other errors, such as a full disk, too many
// open files or a newer format.
func Unreadable(err error) bool {
	var corruption *store.Damage
	return errors.Is(err, store.ErrManifest) || errors.As(err, &corruption)
}

// raftSnapshot adapts a snapshot to raft.FSMSnapshot.
type raftSnapshot struct{ s *snapshot }

// Persist writes the snapshot to sink. Raft closes or cancels the sink.
func (s raftSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.s.Persist(sink)
	if _, toFiles := sink.(FileSink); toFiles && err == nil && s.s.Files != nil {
		s.s.written()
	}
	return err
}

func (s raftSnapshot) Release() { s.s.release() }
