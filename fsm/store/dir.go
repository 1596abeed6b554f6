package store

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// maxOpenFiles is the number of read handles above which a Dir closes idle ones.
const maxOpenFiles = 128

// Dir is a directory of message files. The caller assigns file numbers and never reuses one.
//
// A file that is no longer needed is removed once no lease is open. Snapshots and exports, which
// read many files, hold a lease while they run. A reader without a lease may get ErrGone and must
// then look up the message's location again.
//
// Snapshots keep their own hard links to the files. Removing a file here therefore does not affect
// them, and only file contents need an fsync, not the directory entries.
type Dir struct {
	fs   vfs.FS
	path string

	mu              sync.Mutex // guards the fields below
	handles         map[string]*handle
	clock           uint64
	leases          int
	pendingRemovals []string
	retired         bool
	closed          bool
}

// handle is a reference-counted read-only file.
type handle struct {
	file     vfs.File
	refs     int
	lastUsed uint64
	removed  bool // no longer in Dir.handles; the last release closes it
}

// ErrGone reports that a message file has been removed. Its live messages are now in another file.
var ErrGone = errors.New("message file no longer exists")

// NewDir creates a directory for message files. It fails if the directory exists.
func NewDir(files vfs.FS, name string) (*Dir, error) {
	if _, err := files.Stat(name); err == nil {
		return nil, fmt.Errorf("message directory %s already exists", name)
	}
	if err := files.MkdirAll(name, 0o750); err != nil {
		return nil, fmt.Errorf("create message directory: %w", err)
	}
	return &Dir{fs: files, path: name, handles: make(map[string]*handle)}, nil
}

// FileName returns the base name of a queue's message file. All hard links to the file use it.
func FileName(queue uint64, number uint32) string {
	if queue == Segments {
		return segmentFileName(number)
	}
	if IsShared(number) {
		return sharedFileName(number)
	}
	return fmt.Sprintf("%016x-%08x.messages", queue, number)
}

// shard returns the subdirectory that holds a file. The queues' own files are spread over 256
// subdirectories, so that 100,000 queues do not share one directory.
func (d *Dir) shard(queue uint64, number uint32) string {
	if IsShared(number) || queue == Segments {
		return path.Join(d.path, "shared")
	}
	return path.Join(d.path, fmt.Sprintf("%02x", queue&0xff))
}

// Path returns the path of a queue's message file.
func (d *Dir) Path(queue uint64, number uint32) string {
	return d.shard(queue, number) + "/" + FileName(queue, number)
}

// Adopt adds an existing message file, whose path is from, to the directory by hard-linking it.
func (d *Dir) Adopt(queue uint64, number uint32, from string) error {
	if err := d.fs.MkdirAll(d.shard(queue, number), 0o750); err != nil {
		return err
	}
	return d.fs.Link(from, d.Path(queue, number))
}

// acquire returns a shared read handle for a file, opening it if needed. The caller must call
// release.
func (d *Dir) acquire(name string) (*handle, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.retired && d.leases == 0 {
		return nil, ErrGone
	}
	d.clock++
	h := d.handles[name]
	if h == nil {
		f, err := d.fs.OpenFile(name, readOnly, 0)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, &fs.PathError{Op: "open", Path: name, Err: ErrGone}
		} else if err != nil {
			return nil, fmt.Errorf("open message file: %w", err)
		}
		h = &handle{file: f}
		d.handles[name] = h
	}
	h.refs++
	h.lastUsed = d.clock
	return h, nil
}

func (d *Dir) release(h *handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h.refs--
	if h.removed && h.refs == 0 {
		h.file.Close()
	}
	d.closeIdle()
}

// closeIdle closes the least recently used idle handles until at most maxOpenFiles remain. If the
// Dir is retired or closed, it closes all idle handles. The caller holds mu.
func (d *Dir) closeIdle() {
	for len(d.handles) > maxOpenFiles || d.retired || d.closed {
		var oldest string
		for name, h := range d.handles {
			if h.refs == 0 && (oldest == "" || h.lastUsed < d.handles[oldest].lastUsed) {
				oldest = name
			}
		}
		if oldest == "" {
			return
		}
		d.handles[oldest].file.Close() // read-only, so Close cannot lose data
		delete(d.handles, oldest)
	}
}

// Lease defers all file removals until Release is called.
func (d *Dir) Lease() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leases++
}

// Release ends a Lease.
func (d *Dir) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leases--
	d.removePending()
}

// Remove removes a message file as soon as no lease is open.
func (d *Dir) Remove(queue uint64, number uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pendingRemovals = append(d.pendingRemovals, d.Path(queue, number))
	d.removePending()
}

// Retire removes the whole directory as soon as no lease is open. After that, every read fails with
// ErrGone.
func (d *Dir) Retire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retired = true
	d.removePending()
}

// Close closes the read handles without removing anything. Later reads fail with ErrGone.
func (d *Dir) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.closeIdle()
}

// removePending carries out deferred removals unless a lease is open. It ignores errors, because a
// leftover file only wastes space until the next start. The caller holds mu, which is released
// after each file so that removing thousands does not stall reads.
func (d *Dir) removePending() {
	for d.leases == 0 && !d.closed && len(d.pendingRemovals) > 0 {
		name := d.pendingRemovals[0]
		d.pendingRemovals = d.pendingRemovals[1:]
		if h := d.handles[name]; h != nil {
			h.removed = true
			if h.refs == 0 {
				h.file.Close()
			}
			delete(d.handles, name)
		}
		_ = d.fs.Remove(name)
		d.mu.Unlock()
		d.mu.Lock()
	}
	if d.leases > 0 || d.closed {
		return
	}
	d.pendingRemovals = nil
	if d.retired {
		d.closeIdle()
		_ = d.fs.RemoveAll(d.path)
	}
}

// Name returns the directory's path.
func (d *Dir) Name() string { return d.path }
