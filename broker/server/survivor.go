package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Survivor is a stopped node's data directory, locked for a recovery.
type Survivor struct {
	*cluster.Survivor
	dir   string
	files vfs.FS
	lock  io.Closer // nil until the directory is locked
}

// OpenSurvivor locks and inspects a data directory. It creates and changes nothing there. The
// caller must call Close.
func OpenSurvivor(dir string) (_ *Survivor, err error) {
	switch names, err := os.ReadDir(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("the data directory %s does not exist; check --data-dir", dir)
	case err != nil:
		return nil, fmt.Errorf("read the data directory: %w", err)
	case len(names) == 0:
		return nil, fmt.Errorf("the data directory %s is empty; recover from a node that still has its data", dir)
	}
	s := &Survivor{dir: dir, files: keepingOwner(dir)}
	// No node holds a lock file that is missing, and a read-only mount can still be inspected.
	if _, err := os.Stat(filepath.Join(dir, lockFile)); err == nil {
		if err := s.acquire(); err != nil && !errors.Is(err, syscall.EROFS) {
			return nil, err
		}
	}
	s.Survivor, err = cluster.InspectSurvivor(cluster.SurvivorConfig{DataDir: dir, Files: s.files,
		Commands: fsm.MaxFeatureLevel(), Unreadable: fsm.Unreadable,
		CheckSnapshot: func(r io.Reader) (string, error) { return fsm.CheckSnapshot(s.files, r) }})
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Survivor) acquire() (err error) {
	s.lock, err = acquireLock(vfs.OS{}, s.dir)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("another process uses the data directory %s; stop the node first", s.dir)
	case err != nil:
		return fmt.Errorf("lock the data directory: %w", err)
	}
	return nil
}

// Recover makes the node the only member of a new cluster; see [cluster.Survivor.Recover]. If the
// process runs as root, the files that it creates belong to the directory's owner.
func (s *Survivor) Recover() (clusterID string, err error) {
	if s.lock == nil {
		f, err := s.files.OpenFile(filepath.Join(s.dir, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return "", fmt.Errorf("lock the data directory: %w", err)
		}
		if err := errors.Join(f.Close(), s.acquire()); err != nil {
			return "", err
		}
	}
	return s.Survivor.Recover()
}

// Close unlocks the directory.
func (s *Survivor) Close() error {
	if s.lock == nil {
		return nil
	}
	return s.lock.Close()
}
