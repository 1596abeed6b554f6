package snapshotstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	// writeBuffer is the number of bytes that a sink buffers per write call.
	writeBuffer = 256 << 10
	// syncStep is the number of unsynced bytes at which a sink calls fsync. Otherwise the kernel
	// could buffer gigabytes of a snapshot from the leader, and the final fsync would take long
	// enough to count as a hung disk.
	syncStep = 4 << 20
)

// sink writes a new snapshot. It accepts bytes (Write) and ranges of files (Refer) in any order. A
// snapshot from the leader consists of bytes only; a local one also links message files. A sink is
// not safe for concurrent use.
type sink struct {
	store    *Store
	meta     *raft.SnapshotMeta
	dir      string // temporary directory
	stream   vfs.File
	sum      uint32 // checksum of the bytes written to stream
	unsynced int    // bytes written to stream since the last fsync
	buf      []byte
	parts    []part
	linked   links // the files that the snapshot refers to
	unused   links // the links from the spare that it has not referred to yet
	err      error
	done     bool
}

var (
	errSinkClosed = errors.New("snapshot is already closed")
	// errSuperseded rejects a snapshot that is older than an existing one. Raft assumes that the
	// snapshot finished last is the newest.
	errSuperseded = errors.New("a newer snapshot was received from the leader in the meantime")
)

// begin creates the temporary directory for a snapshot. It cleans up after a failure, because
// snapshots are retried repeatedly on a full disk.
func (s *Store) begin(meta *raft.SnapshotMeta) (*sink, error) {
	k := &sink{store: s, meta: meta, linked: make(links), dir: path.Join(s.dir, meta.ID+tmpSuffix)}
	var err error
	if k.unused, err = s.takeSpare(k.dir); err == nil {
		err = s.fs.MkdirAll(path.Join(k.dir, filesDir), 0o750)
	}
	if err == nil {
		k.stream, err = s.fs.OpenFile(path.Join(k.dir, streamFile), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	}
	if err != nil {
		_ = s.fs.RemoveAll(k.dir)
		return nil, fmt.Errorf("begin snapshot: %w", err)
	}
	return k, nil
}

// ID returns the snapshot's ID.
func (k *sink) ID() string { return k.meta.ID }

// Write appends bytes to the snapshot.
func (k *sink) Write(b []byte) (int, error) {
	if k.done {
		return 0, errSinkClosed
	}
	if k.err != nil {
		return 0, k.err
	}
	if len(k.buf)+len(b) > writeBuffer {
		k.flush()
	}
	if len(b) >= writeBuffer {
		k.put(b)
	} else {
		k.buf = append(k.buf, b...)
	}
	if n := len(k.parts); n > 0 && k.parts[n-1].file == "" {
		k.parts[n-1].bytes += int64(len(b))
	} else if len(b) > 0 {
		k.parts = append(k.parts, part{bytes: int64(len(b))})
	}
	k.meta.Size += int64(len(b))
	return len(b), k.err
}

func (k *sink) flush() {
	if len(k.buf) > 0 {
		k.put(k.buf)
		k.buf = k.buf[:0]
	}
}

// put writes b to the stream file in steps of syncStep bytes, so that no single call takes long on
// a slow disk.
func (k *sink) put(b []byte) {
	for len(b) > 0 && k.err == nil {
		step := b[:min(len(b), syncStep)]
		b = b[len(step):]
		if _, err := k.stream.Write(step); err != nil {
			k.err = fmt.Errorf("write snapshot: %w", err)
		}
		k.sum = crc32.Update(k.sum, castagnoli, step)
		k.unsynced += len(step)
		if k.unsynced >= syncStep && k.err == nil {
			k.err = k.stream.Sync()
			k.unsynced = 0
		}
	}
}

// Refer appends ranges of a file to the snapshot by hard-linking the file. The bytes in the ranges
// must already be synced and must never change. A file may be referred to several times, and
// its path must not name another file later in the life of the store.
func (k *sink) Refer(file string, ranges [][2]int64) error {
	if k.done {
		return errSinkClosed
	}
	if k.err != nil {
		return k.err
	}
	name := path.Base(file)
	if err := k.link(name, file); err != nil {
		k.err = fmt.Errorf("link into snapshot: %w", err)
		return k.err
	}
	p := part{file: name, ranges: ranges}
	k.parts = append(k.parts, p)
	k.meta.Size += p.size()
	return nil
}

// link makes name a link to file, unless it already is one.
func (k *sink) link(name, file string) error {
	if k.linked[name] != "" {
		return nil
	}
	from, exists := k.unused[name]
	delete(k.unused, name)
	if k.linked[name] = file; from == file {
		return nil
	}
	to := path.Join(k.dir, filesDir, name)
	if exists {
		if err := k.store.fs.Remove(to); err != nil {
			return err
		}
	}
	return k.store.fs.Link(file, to)
}

// Close makes the snapshot durable and removes snapshots that are no longer retained. If it fails,
// the snapshot is discarded. Close does nothing after an earlier Close or Cancel.
func (k *sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	if err := k.finish(); err != nil {
		_ = k.store.fs.RemoveAll(k.dir)
		return fmt.Errorf("snapshot %s: %w", k.meta.ID, err)
	}
	k.store.mu.Lock()
	k.store.links[k.meta.ID] = k.linked
	k.store.mu.Unlock()
	if err := k.store.reap(); err != nil { // a failed cleanup only wastes space; the new snapshot is complete
		k.store.logger.Warn("failed to remove old snapshots", "error", err)
	}
	return nil
}

// finish commits the snapshot. It syncs the files and their directories, renames the snapshot to
// its final name, and syncs the parent directory.
func (k *sink) finish() error {
	k.flush()
	if k.err == nil {
		k.err = k.stream.Sync()
	}
	if err := k.stream.Close(); k.err == nil {
		k.err = err
	}
	if k.err != nil {
		return k.err
	}
	files, s := k.store.fs, k.store
	if err := s.removeEach(path.Join(k.dir, filesDir), slices.Sorted(maps.Keys(k.unused))); err != nil {
		return err
	}
	l := layout{sum: k.sum, parts: k.parts}
	if err := s.writeSealed(path.Join(k.dir, layoutFile), layoutMagic, l.encode()); err != nil {
		return err
	}
	body, err := json.Marshal(k.meta)
	if err != nil {
		return err
	}
	if err := s.writeSealed(path.Join(k.dir, metaFile), metaMagic, body); err != nil {
		return err
	}
	if len(k.linked) > 0 {
		if err := files.SyncDir(path.Join(k.dir, filesDir)); err != nil {
			return err
		}
	}
	if err := files.SyncDir(k.dir); err != nil {
		return err
	}
	if newest, err := s.List(); err != nil {
		return err
	} else if len(newest) > 0 && newest[0].Index > k.meta.Index {
		return errSuperseded
	}
	if err := files.Rename(k.dir, path.Join(s.dir, k.meta.ID)); err != nil {
		return err
	}
	if err := files.SyncDir(s.dir); err != nil {
		// The rename may not be durable. Undo it, so that the log is not truncated on the strength
		// of this snapshot.
		_ = files.Rename(path.Join(s.dir, k.meta.ID), k.dir)
		return err
	}
	return nil
}

// Cancel discards the snapshot. It does nothing after Close.
func (k *sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	_ = k.stream.Close()
	if err := k.store.fs.RemoveAll(k.dir); err != nil {
		return fmt.Errorf("cancel snapshot %s: %w", k.meta.ID, err)
	}
	return nil
}
