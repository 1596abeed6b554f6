package removal

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// minSize is the size, in bytes, below which a file is removed at once.
const minSize = 32 << 10

// Options configures an FS.
type Options struct {
	Dir     string     // holds the waiting files, whose names are numbers; created when needed
	Space   vfs.Spacer // nil if the free space is unknown
	MinFree uint64     // free bytes below which files are freed at full speed
	Logger  *slog.Logger
}

// FS is a file system whose Remove and RemoveAll free space in the background. It is safe for
// concurrent use.
type FS struct {
	vfs.FS        // base, with its writes and fsyncs observed
	base   vfs.FS // for the package's own calls
	opt    Options
	dirs   changedDirs

	written atomic.Int64  // bytes written since the last step
	waiting atomic.Int64  // bytes not yet freed
	names   atomic.Uint64 // the last name used in Options.Dir

	mu       sync.Mutex // guards queue and unsynced
	queue    []file
	unsynced map[string]bool // the files that were written since their last fsync

	wake chan struct{} // capacity 1; signals work for run
	stop chan struct{} // closed by Close
	done chan struct{} // closed when run has returned
}

// file is a file in Options.Dir.
type file struct {
	name string
	size int64 // bytes not yet freed
}

// New wraps base, after deleting the files that an earlier process left in o.Dir. Call Close to end
// its goroutine.
func New(base vfs.FS, o Options) *FS {
	f := &FS{base: base, opt: o, unsynced: map[string]bool{},
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	f.FS = vfs.Hook(base, f.observe)
	left, err := base.ReadDir(o.Dir)
	f.report(err)
	for _, name := range left {
		if _, err := strconv.ParseUint(name, 10, 64); err == nil {
			f.report(base.Remove(path.Join(o.Dir, name)))
		}
	}
	go f.run()
	return f
}

// Close deletes the waiting files at full speed. If ctx ends first, the next New deletes the rest.
func (f *FS) Close(ctx context.Context) {
	close(f.stop)
	<-f.done
	for ctx.Err() == nil {
		next, ok := f.take()
		if !ok {
			return
		}
		f.report(f.base.Remove(next.name))
	}
}

// Waiting returns the bytes that are removed but not yet freed.
func (f *FS) Waiting() uint64 { return uint64(f.waiting.Load()) }

// Free implements vfs.Spacer. It includes the waiting bytes, which are freed before they are needed.
func (f *FS) Free(dir string) (uint64, error) {
	if f.opt.Space == nil {
		return 0, errors.ErrUnsupported
	}
	free, err := f.opt.Space.Free(dir)
	return free + f.Waiting(), err
}

func (f *FS) observe(op vfs.Op, name string, size int, call func(int) error) error {
	switch op {
	case vfs.OpWrite:
		f.written.Add(int64(size))
		f.setUnsynced(name, true)
	case vfs.OpSync:
		f.setUnsynced(name, false)
	}
	return call(size)
}

func (f *FS) setUnsynced(name string, unsynced bool) (was bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was = f.unsynced[name]
	if unsynced {
		f.unsynced[name] = true
	} else {
		delete(f.unsynced, name)
	}
	return was
}

// Rename renames a file or a directory.
func (f *FS) Rename(oldName, newName string) error {
	endOld, endNew := f.beginChange(oldName), f.beginChange(newName)
	defer endOld()
	defer endNew()
	f.setUnsynced(oldName, false)
	return f.base.Rename(oldName, newName)
}

// Remove removes a file or an empty directory.
func (f *FS) Remove(name string) error {
	end := f.beginChange(name)
	defer end()
	// A temporary file is usually still in the page cache. A step's fsync would write it to the disk.
	temporary := f.setUnsynced(name, false)
	info, err := f.base.Stat(name)
	if err != nil || temporary || !info.Mode().IsRegular() || info.Size() < minSize {
		return f.base.Remove(name)
	}
	if links, _ := vfs.Links(info); links != 1 || f.spaceIsLow() {
		return f.base.Remove(name)
	}
	moved := file{path.Join(f.opt.Dir, strconv.FormatUint(f.names.Add(1), 10)), info.Size()}
	if f.base.MkdirAll(f.opt.Dir, 0o700) != nil || f.base.Rename(name, moved.name) != nil {
		return f.base.Remove(name)
	}
	f.waiting.Add(moved.size)
	f.mu.Lock()
	f.queue = append(f.queue, moved)
	f.mu.Unlock()
	f.signal()
	return nil
}

// RemoveAll removes a file, or a directory with its contents. It does not follow symbolic links.
func (f *FS) RemoveAll(name string) error {
	err := f.Remove(name)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) { // only a directory can be "not empty"
		children, _ := f.base.ReadDir(name)
		for _, child := range children {
			_ = f.RemoveAll(path.Join(name, child)) // the call below reports what remains
		}
	}
	end := f.beginChange(name)
	defer end()
	return f.base.RemoveAll(name)
}

// beginChange records that the directory entry name changes before end is called.
func (f *FS) beginChange(name string) (end func()) {
	end, crowded := f.dirs.begin(path.Dir(name))
	if crowded {
		f.signal()
	}
	return end
}

func (f *FS) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *FS) spaceIsLow() bool {
	if f.opt.Space == nil {
		return false
	}
	free, err := f.opt.Space.Free(path.Dir(f.opt.Dir))
	return err != nil || free < f.opt.MinFree
}

func (f *FS) report(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.opt.Logger.Warn("could not free the space of removed files; the next start tries again", "error", err)
	}
}
