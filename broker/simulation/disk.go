package simulation

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// gate controls a process's access to its machine's disk. Once it is closed, goroutines of the
// crashed process that are still running can no longer modify the disk. It is safe for concurrent
// use.
type gate struct {
	mu      sync.RWMutex  // read-locked during each file operation
	shut    bool          // guarded by mu
	off     chan struct{} // closed when the process loses access to the disk
	trip    atomic.Int64  // file operations left until disk access is cut off; 0 means never
	failing atomic.Bool   // makes the next fsync of the log fail
	resumes atomic.Int64  // fsyncs block until this time, in Unix nanoseconds
	latency atomic.Int64  // added to each fsync, in nanoseconds
}

func newGate() *gate { return &gate{off: make(chan struct{})} }

// close cuts off disk access: it waits for file operations in progress and makes all later ones
// fail.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.shut {
		g.shut = true
		close(g.off)
	}
}

// tripAfter schedules the loss of disk access, which interrupts whatever the process is writing.
// Counting from now, file operation number calls is the first to fail.
func (g *gate) tripAfter(calls int64) { g.trip.Store(calls) }

// stallFor blocks all fsyncs from now on for the given time.
func (g *gate) stallFor(length time.Duration) { g.resumes.Store(time.Now().Add(length).UnixNano()) }

// sync is pass for an fsync, which first waits for its latency or the end of a stall.
func (g *gate) sync(call func() error) error {
	if left := max(time.Until(time.Unix(0, g.resumes.Load())), time.Duration(g.latency.Load())); left > 0 {
		select {
		case <-time.After(left):
		case <-g.off:
		}
	}
	return g.pass(call)
}

func (g *gate) pass(call func() error) error {
	if g.trip.Load() > 0 && g.trip.Add(-1) == 0 {
		g.close()
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.shut {
		return syscall.EIO
	}
	return call()
}

func pass[T any](g *gate, call func() (T, error)) (v T, err error) {
	err = g.pass(func() error { v, err = call(); return err })
	return v, err
}

// files is the file system of one simulated process. Its operations fail once the process has
// crashed.
type files struct {
	vfs.FS
	gate     *gate
	skipSync bool          // injected fault: fsync does nothing
	sync     time.Duration // fsync latency of the log
}

func (f *files) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	opened, err := pass(f.gate, func() (vfs.File, error) { return f.FS.OpenFile(name, flag, perm) })
	if err != nil {
		return nil, err
	}
	return &file{opened, f}, nil
}

func (f *files) ReadDir(name string) ([]string, error) {
	return pass(f.gate, func() ([]string, error) { return f.FS.ReadDir(name) })
}

func (f *files) Stat(name string) (os.FileInfo, error) {
	return pass(f.gate, func() (os.FileInfo, error) { return f.FS.Stat(name) })
}

func (f *files) MkdirAll(name string, perm os.FileMode) error {
	return f.gate.pass(func() error { return f.FS.MkdirAll(name, perm) })
}

func (f *files) Rename(oldName, newName string) error {
	return f.gate.pass(func() error { return f.FS.Rename(oldName, newName) })
}

func (f *files) Link(oldName, newName string) error {
	return f.gate.pass(func() error { return f.FS.Link(oldName, newName) })
}

func (f *files) Remove(name string) error {
	return f.gate.pass(func() error { return f.FS.Remove(name) })
}

func (f *files) RemoveAll(name string) error {
	return f.gate.pass(func() error { return f.FS.RemoveAll(name) })
}

func (f *files) SyncDir(name string) error {
	return f.gate.sync(func() error {
		if f.skipSync {
			return nil
		}
		return f.FS.SyncDir(name)
	})
}

// file is an open file of one simulated process. Reads skip the check for a crash, since they
// modify nothing and the simulated disk already fails them after one.
type file struct {
	vfs.File
	files *files
}

func (f *file) Write(p []byte) (int, error) {
	return pass(f.files.gate, func() (int, error) { return f.File.Write(p) })
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	return pass(f.files.gate, func() (int, error) { return f.File.WriteAt(p, off) })
}

func (f *file) Truncate(size int64) error {
	return f.files.gate.pass(func() error { return f.File.Truncate(size) })
}

func (f *file) Allocate(size int64) error {
	return f.files.gate.pass(func() error { return f.File.Allocate(size) })
}

func (f *file) SoleHandle() bool { return vfs.SoleHandle(f.File) }

func (f *file) Sync() error {
	if strings.HasPrefix(f.Name(), dataDir+"/log/seg-") {
		time.Sleep(f.files.sync)
	}
	return f.files.gate.sync(func() error {
		if strings.HasPrefix(f.Name(), dataDir+"/log/") && f.files.gate.failing.CompareAndSwap(true, false) {
			return syscall.EIO
		}
		if f.files.skipSync {
			return nil
		}
		return f.File.Sync()
	})
}

// stable is the Raft stable store of one simulated process. Once the process has crashed, writes
// are silently dropped: raft would panic on an error, and no peer can observe the crashed process.
type stable struct {
	*stablestore.Store
	gate *gate
}

func (s *stable) Set(key, value []byte) error {
	_ = s.gate.sync(func() error { return s.Store.Set(key, value) })
	return nil
}

func (s *stable) SetUint64(key []byte, value uint64) error {
	_ = s.gate.sync(func() error { return s.Store.SetUint64(key, value) })
	return nil
}

func (s *stable) Close() error { return nil }
