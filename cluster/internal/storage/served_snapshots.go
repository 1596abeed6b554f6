package storage

import (
	"errors"
	"io"
	"io/fs"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
)

// servedSnapshots is the snapshot store that Raft uses. It detects corruption while a snapshot is
// read. Raft would otherwise resend an unreadable snapshot forever, and the followers that need it
// would never catch up (hashicorp/raft issue 522).
type servedSnapshots struct {
	*snapshotstore.Store
	stores *Stores
}

// RaftSnapshots returns the snapshot store to give to Raft.
func (s *Stores) RaftSnapshots() raft.SnapshotStore {
	return &servedSnapshots{s.Snapshots, s}
}

func (s *servedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.Store.Open(id)
	if err != nil {
		s.stores.snapshotReadFailed(id, err)
		return nil, nil, err
	}
	return meta, &servedSnapshot{ReadCloser: r, store: s, id: id}, nil
}

// servedSnapshot is an open snapshot whose read errors are reported to its store. Close may be
// called repeatedly and from any goroutine.
type servedSnapshot struct {
	io.ReadCloser
	store *servedSnapshots
	id    string

	mu     sync.Mutex // serializes Read and Close
	closed bool
}

// WrappedReadCloser gives the state machine access to the snapshot store's own reader.
func (s *servedSnapshot) WrappedReadCloser() io.ReadCloser { return s.ReadCloser }

// Lease keeps the snapshot until release is called, and the log after it while the disk has space.
func (s *servedSnapshot) Lease() (release func()) { return s.store.Lease(s.id) }

func (s *servedSnapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.ReadCloser.Close()
}

func (s *servedSnapshot) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed { // its files may be gone, which would look like corruption
		return 0, fs.ErrClosed
	}
	n, err := s.ReadCloser.Read(b)
	if err != nil && err != io.EOF {
		s.store.stores.snapshotReadFailed(s.id, err)
	}
	return n, err
}

// snapshotReadFailed sets a snapshot aside if a read found it corrupt, and requests a new one.
// Until then, followers receive the previous snapshot. Corruption in a file that the next snapshot
// would share is also reported to the state machine.
func (s *Stores) snapshotReadFailed(id string, err error) {
	var corruption *snapshotstore.ErrDamaged
	if !errors.As(err, &corruption) {
		return
	}
	if corruption.Referred() && s.opt.OnCorruptFile != nil {
		s.opt.OnCorruptFile(corruption.File, corruption.Offset, corruption.What)
	}
	to, moveErr := s.Snapshots.SetAside(id)
	s.opt.Logger.Error("snapshot is corrupt; taking a new one", "error", err, "moved_to", to, "aside", moveErr)
	s.opt.OnSnapshotLost()
}
