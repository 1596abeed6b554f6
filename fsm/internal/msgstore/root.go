package msgstore

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Name prefixes of the subdirectories of Options.Dir. Each restore builds a new directory next to
// the one in use, with a number that is never reused.
const (
	livePrefix  = "live-"
	asidePrefix = "aside-"
)

// Root creates directories of message files and cleans up those of earlier processes. It is safe
// for concurrent use.
type Root struct {
	fs      vfs.FS
	dir     string
	options Options
	pager   *pager

	corruptions atomic.Uint64

	mu      sync.Mutex
	cleaned bool   // whether the directories of earlier processes have been removed or renamed
	first   uint64 // lowest directory number used by this process
	last    uint64 // highest directory number in use
}

// NewRoot returns the Root for o.Dir, or nil if o selects memory-only storage.
func NewRoot(o Options) *Root {
	if o.Files == nil || o.Dir == "" {
		return nil
	}
	return &Root{fs: o.Files, dir: o.Dir, options: o, pager: newPager(o)}
}

// NewFiles creates an empty directory of message files.
func (r *Root) NewFiles() (*Files, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == 0 {
		left, err := r.listDirs()
		if err != nil {
			return nil, err
		}
		for _, l := range left {
			r.last = max(r.last, l.number)
		}
		r.first = r.last + 1
	}
	r.last++
	if err := r.fs.MkdirAll(r.dir, 0o700); err != nil {
		return nil, fmt.Errorf("create message directory: %w", err)
	}
	dir, err := store.NewDir(r.fs, path.Join(r.dir, fmt.Sprintf("%s%08d", livePrefix, r.last)))
	if err != nil {
		return nil, err
	}
	files := newFiles(dir, r.options)
	files.pager, files.corruptions.found = r.pager, &r.corruptions
	return files, nil
}

// checkSpace returns an error if the manifest's messages would not fit on the disk. Filling the
// disk would block all publishers without completing the restore.
func (r *Root) checkSpace(m *store.Manifest) error {
	if r.options.Free == nil {
		return nil
	}
	free, err := r.options.Free()
	if err != nil {
		return nil // free space is unknown, so try anyway
	}
	need := uint64(messageBytes(m))
	if need <= free {
		return nil
	}
	return fmt.Errorf("%w: the restored messages need %d bytes, but only %d are free; free %d more bytes in %s",
		syscall.ENOSPC, need, free, need-free, r.dir)
}

// CleanUp removes or renames the directories left by earlier processes. Once it has succeeded,
// later calls do nothing. If stored is true, a local snapshot and the log contain all their data,
// so they are removed. Otherwise they may hold the only copy and are renamed for the operator to
// inspect, never deleted.
func (r *Root) CleanUp(stored bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cleaned {
		return nil
	}
	left, err := r.listDirs()
	if err != nil {
		return err
	}
	for _, l := range left {
		name := path.Join(r.dir, l.name)
		if l.aside || l.number >= r.first {
			continue
		}
		if stored {
			err = r.fs.RemoveAll(name)
		} else {
			err = r.fs.Rename(name, path.Join(r.dir, asidePrefix+strings.TrimPrefix(l.name, livePrefix)))
		}
		if err != nil {
			return fmt.Errorf("clear old message directory: %w", err)
		}
	}
	r.cleaned = true
	return nil
}

type messageDir struct {
	name   string
	number uint64
	aside  bool
}

func (r *Root) listDirs() ([]messageDir, error) {
	names, err := r.fs.ReadDir(r.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list message directories: %w", err)
	}
	var left []messageDir
	for _, name := range names {
		live, isLive := strings.CutPrefix(name, livePrefix)
		aside, isAside := strings.CutPrefix(name, asidePrefix)
		digits := live
		if isAside {
			digits = aside
		}
		if number, err := strconv.ParseUint(digits, 10, 64); err == nil && (isLive || isAside) {
			left = append(left, messageDir{name: name, number: number, aside: isAside})
		}
	}
	return left, nil
}

// PagedBytes returns the bytes of all queues' indexes that are paged to disk.
func (r *Root) PagedBytes() int64 { return r.pager.pages.Bytes() }
