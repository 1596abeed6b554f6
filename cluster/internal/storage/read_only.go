package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// discardFS reads from a file system and silently discards all changes. It lets the stores, which
// repair and clean up when they are opened, be inspected without modifying them.
type discardFS struct{ vfs.FS }

func (d discardFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) && flag&os.O_CREATE != 0 {
		f, err = vfs.NewMem().OpenFile("empty", os.O_RDWR|os.O_CREATE, perm)
	}
	if err != nil {
		return nil, err
	}
	return discardFile{f}, nil
}

// ReadDir treats a missing directory as empty, because the store believes that it has created it.
func (d discardFS) ReadDir(name string) ([]string, error) {
	names, err := d.FS.ReadDir(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

func (discardFS) MkdirAll(string, os.FileMode) error { return nil }
func (discardFS) Rename(_, _ string) error           { return nil }
func (discardFS) Link(_, _ string) error             { return nil }
func (discardFS) Remove(string) error                { return nil }
func (discardFS) RemoveAll(string) error             { return nil }
func (discardFS) SyncDir(string) error               { return nil }

type discardFile struct{ vfs.File }

func (discardFile) Write(b []byte) (int, error)            { return len(b), nil }
func (discardFile) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }
func (discardFile) Truncate(int64) error                   { return nil }
func (discardFile) Allocate(int64) error                   { return nil }
func (discardFile) Sync() error                            { return nil }

// readOnlyBolt is a bolt log that is opened for inspection.
type readOnlyBolt struct {
	*raftboltdb.BoltStore
	emptied bool
}

// DeleteRange makes the log appear empty. checkLog, its only caller, deletes all entries.
func (b *readOnlyBolt) DeleteRange(_, _ uint64) error {
	b.emptied = true
	return nil
}

func (b *readOnlyBolt) LastIndex() (uint64, error) {
	if b.emptied {
		return 0, nil
	}
	return b.BoltStore.LastIndex()
}

// readBolt calls read with a bolt log, without modifying it. bbolt has no checksums and may panic
// or read past its mapping on a corrupt page, so all failures other than the file system's are
// reported as lost entries.
func readBolt(name string, read func(raft.LogStore) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
		var system *fs.PathError
		if err != nil && !isLogCorruption(err) && !errors.As(err, &system) {
			err = &missingEntriesError{fmt.Sprintf("%s is corrupt: %v", name, err)}
		}
	}()
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: name,
		BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: 5 * time.Second}})
	if err != nil {
		return err
	}
	defer bolt.Close()
	return read(&readOnlyBolt{BoltStore: bolt})
}
