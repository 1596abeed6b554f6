package store

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Pages stores immutable bytes in memory-mapped files instead of on the heap, so that the kernel
// can page them in on access and evict them under memory pressure. Pages do not outlive the process
// and are never synced. Pages is safe for concurrent use.
type Pages struct {
	fs    vfs.FS
	name  string
	fatal func(error)

	writing sync.Mutex   // held from creating the temporary file until unlinking it
	bytes   atomic.Int64 // total size of the mapped pages
}

// Page is the mapping of an unlinked file. Its disk space is freed when the Page is garbage
// collected or the process exits. Code that keeps a slice of a Page must also keep the Page
// reachable.
type Page struct {
	pages *Pages
	bytes []byte
}

// NewPages returns a Pages that uses name for its temporary file, and removes any such file left by
// an earlier process. fatal is called when a page is unreadable or corrupt; it must terminate the
// process and not return. A nil fatal panics instead.
func NewPages(fs vfs.FS, name string, fatal func(error)) *Pages {
	if fatal == nil {
		fatal = func(err error) { panic(err) }
	}
	if _, err := fs.Stat(name); err == nil {
		_ = fs.Remove(name) // if the removal fails, the next Write truncates the file
	}
	return &Pages{fs: fs, name: name, fatal: fatal}
}

// Bytes returns the total size of all pages, including unreachable ones that have not been garbage
// collected yet.
func (p *Pages) Bytes() int64 { return p.bytes.Load() }

// Write copies b into a new Page. It fails without leaving a page behind if, for example, the disk
// is full or the platform cannot map files.
func (p *Pages) Write(b []byte) (_ *Page, err error) {
	p.writing.Lock()
	defer p.writing.Unlock()
	f, err := p.fs.OpenFile(p.name, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create index page: %w", err)
	}
	mapped, unmap, err := writePage(f, b)
	err = errors.Join(err, f.Close(), p.fs.Remove(p.name))
	if err != nil {
		if unmap != nil {
			_ = unmap()
		}
		return nil, fmt.Errorf("write index page: %w", err)
	}
	page := &Page{pages: p, bytes: mapped}
	p.bytes.Add(int64(len(b)))
	runtime.AddCleanup(page, func(size int64) {
		_ = unmap()
		p.bytes.Add(-size)
	}, int64(len(b)))
	return page, nil
}

// writePage writes b to f and maps it. Like Writer, it writes at most writeBuffer bytes per call.
func writePage(f vfs.File, b []byte) ([]byte, func() error, error) {
	for at := 0; at < len(b); at += writeBuffer {
		if _, err := f.WriteAt(b[at:min(at+writeBuffer, len(b))], int64(at)); err != nil {
			return nil, nil, err
		}
	}
	return f.Map(len(b))
}

// Len returns the size of the page in bytes.
func (p *Page) Len() int { return len(p.bytes) }

// Part returns the bytes [from, to) of the page. They may only be read inside Guard.
func (p *Page) Part(from, to int) []byte { return p.bytes[from:to:to] }

// Guard verifies that b, a part of the page, has the checksum sum and then calls read. On a
// mismatch or a memory fault it terminates the process: the bytes are part of the replicated state,
// and a restart rebuilds them.
func (p *Page) Guard(b []byte, sum uint32, read func()) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			if fault, ok := r.(interface {
				error
				Addr() uintptr
			}); ok {
				p.fail(fault)
				return
			}
			panic(r)
		}
	}()
	if PageSum(b) != sum {
		p.fail(errors.New("checksum mismatch"))
	}
	read()
	runtime.KeepAlive(p)
}

func (p *Page) fail(cause error) {
	p.pages.fatal(fmt.Errorf("an index page mapped from %s is corrupt: %w; this node's disk is failing. "+
		"A restart rebuilds the index from the message files", p.pages.name, cause))
}

// PageSum returns the checksum that Guard expects for b.
func PageSum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }
