package removal

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// run frees the waiting files until Close is called.
func (f *FS) run() {
	defer close(f.done)
	s := stepper{files: f.base, dir: f.opt.Dir, dirs: &f.dirs, next: f.take, report: f.report, log: f.opt.Logger}
	defer s.release()
	for {
		select {
		case <-f.stop:
			return
		case <-f.wake:
		}
		f.written.Store(0)
		p := pace{last: time.Now()}
		for f.Waiting() > 0 {
			began := time.Now()
			freed := s.step(p.next(began, f.written.Swap(0), f.spaceIsLow()))
			f.waiting.Add(-freed)
			select {
			case <-f.stop:
				return
			case <-time.After(p.pause(freed, time.Since(began))):
			}
		}
		if f.dirs.crowded() {
			s.syncDirs()
		}
	}
}

// take removes the oldest file from the queue.
func (f *FS) take() (oldest file, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 {
		f.queue = nil
		return file{}, false
	}
	oldest = f.queue[0]
	f.queue = f.queue[1:]
	return oldest, true
}

// stepper frees files in steps of a given size. Only one goroutine uses it.
type stepper struct {
	files  vfs.FS
	dir    string
	dirs   *changedDirs
	next   func() (file, bool)
	report func(error)
	log    *slog.Logger

	open vfs.File // the nameless file that is being truncated; may be nil
	left int64    // its size
	// unsure is set once a directory's fsync has failed. No later fsync proves that the lost changes
	// are durable, so no file is truncated any more.
	unsure bool
}

// step frees size bytes, or fewer if no more wait, or more if a file cannot be truncated. It ends
// with an fsync, because a journaling file system would otherwise free many steps' blocks at once.
func (s *stepper) step(size int64) (freed int64) {
	for freed < size {
		if s.left > size-freed {
			return freed + s.truncate(size-freed)
		}
		if s.open != nil {
			freed += s.release()
			continue
		}
		next, ok := s.next()
		if !ok {
			break
		}
		if s.unlink(next, next.size > size-freed) {
			freed += next.size
		}
	}
	if freed > 0 {
		_ = s.files.SyncDir(s.dir) // nothing depends on it
	}
	return freed
}

// unlink removes a file's name, and reports whether that is all there is to do. If inSteps is true,
// it keeps the file open for truncation, provided that nothing else can reach the file.
func (s *stepper) unlink(f file, inSteps bool) (finished bool) {
	if inSteps {
		if open, err := s.files.OpenFile(f.name, os.O_RDWR, 0); err == nil {
			s.open, s.left = open, f.size
		}
	}
	s.report(s.files.Remove(f.name))
	// A file without a name gains no new link or handle, so the answers stay true.
	if s.open != nil && isNameless(s.open) && vfs.SoleHandle(s.open) && s.syncDirs() {
		return false
	}
	s.release()
	return true
}

func isNameless(f vfs.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	links, known := vfs.Links(info)
	return known && links == 0
}

// syncDirs reports whether all removals so far are durable.
func (s *stepper) syncDirs() bool {
	err := s.dirs.sync(s.files)
	if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Op == "open" {
		return false // usually for lack of file descriptors; the next call tries again
	}
	if err != nil && !s.unsure {
		s.unsure = true
		s.log.Warn("failed to sync a directory; until a restart, freeing disk space may delay confirms", "error", err)
	}
	return !s.unsure
}

func (s *stepper) truncate(size int64) (freed int64) {
	if s.open.Truncate(s.left-size) != nil || s.open.Sync() != nil {
		return s.release()
	}
	s.left -= size
	return size
}

// release frees the rest of the open file, if there is one.
func (s *stepper) release() (freed int64) {
	if s.open != nil {
		_ = s.open.Close() // the contents no longer matter
	}
	freed = s.left
	s.open, s.left = nil, 0
	return freed
}
