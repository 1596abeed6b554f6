package snapshotstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	tmpSuffix     = ".tmp"
	damagedSuffix = ".damaged"
	streamFile    = "stream"
	layoutFile    = "layout"
	metaFile      = "meta"
	filesDir      = "files"
	idFormat      = "%d-%d-%d-%d" // term, index, Unix time in ms, per-process counter
)

// Store is a raft.SnapshotStore. All methods are safe for concurrent use.
type Store struct {
	fs     vfs.FS
	dir    string
	retain int
	logger hclog.Logger

	mu      sync.Mutex // guards the fields below
	leases  map[string]int
	created uint64           // number of snapshots started by this process
	links   map[string]links // of the snapshots that this process wrote, by ID
	spare   *spare           // may be nil
}

// New opens the snapshot store in dir and cleans up after interrupted snapshots and removals. The
// store keeps the newest retain snapshots; retain must be at least 1.
func New(files vfs.FS, dir string, retain int, logger hclog.Logger) (*Store, error) {
	if retain < 1 {
		return nil, fmt.Errorf("snapshot store: retain is %d, but must be at least 1", retain)
	}
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	if err := files.SyncDir(path.Dir(dir)); err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	s := &Store{fs: files, dir: dir, retain: retain, logger: logger, leases: make(map[string]int),
		links: make(map[string]links)}
	names, err := files.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, tmpSuffix) {
			if err := files.RemoveAll(path.Join(dir, name)); err != nil {
				return nil, fmt.Errorf("snapshot store: remove incomplete snapshot %s: %w", name, err)
			}
		}
	}
	if err := s.reap(); err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	return s, nil
}

// Create starts a new snapshot.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != 1 {
		return nil, fmt.Errorf("snapshot store: snapshot version %d is not supported", version)
	}
	s.mu.Lock()
	s.created++
	id := fmt.Sprintf(idFormat, term, index, time.Now().UnixMilli(), s.created)
	s.mu.Unlock()
	return s.begin(&raft.SnapshotMeta{Version: version, ID: id, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex})
}

// List returns the complete snapshots, newest first. It skips, but does not remove, snapshots whose
// meta file is corrupt or missing. Any other read error makes List fail, so that a transient error
// cannot hide a valid snapshot.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	metas, broken, err := s.Look()
	for _, b := range broken {
		var corruption *ErrDamaged
		if err == nil && !errors.As(b.Err, &corruption) && !errors.Is(b.Err, fs.ErrNotExist) {
			return nil, b.Err
		}
	}
	return metas, err
}

// Broken identifies a snapshot whose meta file cannot be read.
type Broken struct {
	ID  string
	Err error
}

// Look returns the complete snapshots, newest first, and separately those whose meta file cannot be
// read.
func (s *Store) Look() (metas []*raft.SnapshotMeta, broken []Broken, err error) {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return nil, nil, fmt.Errorf("snapshot store: %w", err)
	}
	for _, name := range names {
		if IndexOf(name) == 0 {
			continue
		}
		meta, err := s.readMeta(name)
		if err != nil {
			s.logger.Warn("skipping snapshot with unreadable metadata", "error", err)
			broken = append(broken, Broken{name, err})
			continue
		}
		metas = append(metas, meta)
	}
	slices.SortFunc(metas, func(a, b *raft.SnapshotMeta) int { return -compare(a, b) })
	return metas, broken, nil
}

// IndexOf returns the log index in a snapshot ID, or 0 if id is not a snapshot ID.
func IndexOf(id string) uint64 {
	var term, index, at, counter uint64
	if strings.Contains(id, ".") { // the directory of an unfinished or corrupt snapshot
		return 0
	}
	if n, err := fmt.Sscanf(id, idFormat, &term, &index, &at, &counter); err != nil || n < 4 {
		return 0
	}
	return index
}

// SetAside renames an unreadable snapshot so that it is no longer listed, and returns its new path.
// It is removed once the store holds its full retained number of snapshots that are at least as
// new.
func (s *Store) SetAside(id string) (string, error) {
	name := path.Join(s.dir, id+damagedSuffix)
	if err := s.fs.Rename(path.Join(s.dir, id), name); err != nil {
		return "", fmt.Errorf("set snapshot %s aside: %w", id, err)
	}
	s.mu.Lock()
	delete(s.links, id)
	s.mu.Unlock()
	return name, s.fs.SyncDir(s.dir)
}

// compare orders snapshots from oldest to newest.
func compare(a, b *raft.SnapshotMeta) int {
	for _, pair := range [][2]uint64{{a.Index, b.Index}, {a.Term, b.Term}} {
		if pair[0] != pair[1] {
			if pair[0] < pair[1] {
				return -1
			}
			return 1
		}
	}
	if len(a.ID) != len(b.ID) { // a longer ID has larger numbers in it
		return len(a.ID) - len(b.ID)
	}
	return strings.Compare(a.ID, b.ID)
}

// Open returns a reader for a snapshot. The snapshot is not removed until the reader is closed.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.lease(id)
	meta, err := s.readMeta(id)
	if err == nil {
		var r *reader
		if r, err = s.newReader(meta); err == nil {
			return meta, r, nil
		}
	}
	s.release(id)
	return nil, nil, err
}

// Lease prevents a snapshot from being removed until release is called. Call release exactly once.
func (s *Store) Lease(id string) (release func()) {
	s.lease(id)
	return func() { s.release(id) }
}

func (s *Store) lease(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leases[id]++
}

// release ends a lease and removes any old snapshots that leases were keeping.
func (s *Store) release(id string) {
	s.mu.Lock()
	s.leases[id]--
	if s.leases[id] == 0 {
		delete(s.leases, id)
	}
	s.mu.Unlock()
	if err := s.reap(); err != nil {
		s.logger.Warn("failed to remove old snapshots", "error", err)
	}
}

// reap removes the snapshots that are neither retained nor leased. It also removes old snapshots
// that were set aside, because their hard links keep unused message files on disk.
func (s *Store) reap() error {
	metas, _, err := s.Look()
	if err != nil {
		return err
	}
	var errs []error
	for _, meta := range metas[min(s.retain, len(metas)):] {
		errs = append(errs, s.remove(meta.ID, metas[0].ID))
	}
	if len(metas) >= s.retain {
		errs = append(errs, s.reapDamaged(metas[s.retain-1].Index))
	}
	return errors.Join(errs...)
}

// remove removes a snapshot unless it is leased.
func (s *Store) remove(id, newestID string) error {
	dir := path.Join(s.dir, id+tmpSuffix)
	s.mu.Lock()
	if s.leases[id] > 0 {
		s.mu.Unlock()
		return nil
	}
	// Rename first, so that a partly removed snapshot is never listed. Of several concurrent calls,
	// only the one that renames the directory may touch it, because it can become the spare.
	err := s.fs.Rename(path.Join(s.dir, id), dir)
	old, newest := s.links[id], s.links[newestID]
	delete(s.links, id)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.discard(dir, old, newest)
}

// reapDamaged removes the snapshots that were renamed as corrupt and whose index is at most
// maxIndex.
func (s *Store) reapDamaged(maxIndex uint64) error {
	names, err := s.fs.ReadDir(s.dir)
	errs := []error{err}
	for _, name := range names {
		if id, corrupt := strings.CutSuffix(name, damagedSuffix); corrupt && IndexOf(id) <= maxIndex {
			errs = append(errs, s.fs.RemoveAll(path.Join(s.dir, name)))
		}
	}
	return errors.Join(errs...)
}
