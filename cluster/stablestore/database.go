package stablestore

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// errUnreadable reports a database file that bbolt cannot parse.
var errUnreadable = errors.New("the database cannot be read")

// readDatabase returns the values in a database file, still encoded with their checksums, or none
// if the file does not exist. bbolt does not validate its pages: on a corrupt one it may panic,
// read past the end of the file or write to the wrong place. A file from an earlier process is
// therefore opened read-only, with panics and memory faults recovered.
func readDatabase(file string) (found memBackend, err error) {
	found = memBackend{}
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return found, nil
	case err != nil:
		return nil, err
	case info.Size() == 0: // bbolt would silently initialize a new database in an empty file
		return found, fmt.Errorf("%w: the file is empty", errUnreadable)
	}
	var bolt *raftboltdb.BoltStore
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			found, err = memBackend{}, fmt.Errorf("%w: %v", errUnreadable, p)
		}
		if bolt != nil {
			_ = bolt.Close()
		}
	}()
	o := boltOptions()
	o.ReadOnly = true
	bolt, err = raftboltdb.New(raftboltdb.Options{Path: file, BoltOptions: o})
	var path *os.PathError
	switch {
	case errors.Is(err, berrors.ErrTimeout) || errors.As(err, &path):
		return nil, err
	case err != nil:
		return memBackend{}, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	for _, key := range append([]string{string(keyComplete)}, storedKeys...) {
		value, err := bolt.Get([]byte(key))
		if err == nil {
			found[key] = value // Get returns a copy
		} else if err.Error() != errNotFound.Error() {
			return nil, err
		}
	}
	return found, nil
}

// createDatabase atomically and durably replaces file with a new database that holds the given
// values, and opens it. The values must already be encoded with their checksums.
func createDatabase(fs vfs.FS, file string, values memBackend) (backend, error) {
	fresh := file + ".new"
	if err := ensureSpace(fs, fresh); err != nil {
		return nil, err
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: fresh, BoltOptions: boltOptions(), NoSync: true})
	if err != nil {
		return nil, err
	}
	for key, value := range values {
		err = errors.Join(err, bolt.Set([]byte(key), value))
	}
	if err := errors.Join(err, bolt.Sync(), bolt.Close()); err != nil {
		return nil, err
	}
	if err := fs.Rename(fresh, file); err != nil {
		return nil, err
	}
	if err := fs.SyncDir(path.Dir(file)); err != nil {
		return nil, err
	}
	bolt, err = raftboltdb.New(raftboltdb.Options{Path: file, BoltOptions: boltOptions(), NoSync: true})
	if err != nil { // avoid returning a nil *BoltStore in a non-nil interface
		return nil, err
	}
	return singleSyncDB{bolt}, nil
}

// singleSyncDB is a database that calls fsync once per Set. bbolt normally syncs twice to survive a
// crash during a commit, but the copy file already covers that case, and every fsync delays an
// election.
type singleSyncDB struct{ *raftboltdb.BoltStore }

func (s singleSyncDB) Set(key, value []byte) error {
	if err := s.BoltStore.Set(key, value); err != nil {
		return err
	}
	return s.Sync()
}

// databaseSpace is an upper bound on the size of a new database, in bytes.
const databaseSpace = 64 << 10

// ensureSpace creates an empty file after test-writing databaseSpace bytes to it. On a full disk,
// this write makes a vfs.Reserve release some of its reserved space. bbolt's own writes cannot do
// that, because they bypass vfs.FS.
func ensureSpace(fs vfs.FS, name string) error {
	f, err := fs.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, databaseSpace))
	return errors.Join(err, f.Truncate(0), f.Close())
}

// OpenBoltLog opens raft-boltdb as a log store, with freelist options tuned for write speed.
func OpenBoltLog(file string) (*raftboltdb.BoltStore, error) {
	o := boltOptions()
	o.NoFreelistSync, o.FreelistType = true, bbolt.FreelistMapType
	db, err := raftboltdb.New(raftboltdb.Options{Path: file, BoltOptions: o})
	if err != nil {
		return nil, fmt.Errorf("open the raft log %s: %w", filepath.Clean(file), err)
	}
	return db, nil
}

func boltOptions() *bbolt.Options { return &bbolt.Options{Timeout: 5 * time.Second} }
