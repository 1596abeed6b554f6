package removal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/removal"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

const (
	mib     = 1 << 20
	removed = "data/removed"
	minFree = 1000 * mib
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func contents(size int) []byte { return bytes.Repeat([]byte("contents"), size/8) }

// create makes a durable file.
func create(t *testing.T, files vfs.FS, name string, size int) {
	t.Helper()
	succeed(t, files.MkdirAll(path.Dir(name), 0o750))
	f, err := vfs.Create(files, name)
	succeed(t, err)
	_, err = f.Write(contents(size))
	succeed(t, err, f.Sync(), f.Close())
	syncParents(t, files, name)
}

func syncParents(t *testing.T, files vfs.FS, name string) {
	t.Helper()
	for name != path.Dir(name) {
		name = path.Dir(name)
		succeed(t, files.SyncDir(name))
	}
}

func wantWhole(t *testing.T, f vfs.File, size int) {
	t.Helper()
	got, err := io.ReadAll(io.NewSectionReader(f, 0, int64(size)+1))
	if err != nil || !bytes.Equal(got, contents(size)) {
		t.Errorf("%s has %d bytes (error %v), want its original %d", f.Name(), len(got), err, size)
	}
}

// space is a disk whose free bytes the test sets.
type space struct{ free atomic.Uint64 }

func (s *space) Free(string) (uint64, error) { return s.free.Load(), nil }

// disk is an in-memory disk below an FS.
type disk struct {
	*removal.FS
	mem       *vfs.Mem
	space     space
	syncTime  atomic.Int64 // of each fsync, in nanoseconds
	truncates atomic.Int64
}

func newDisk(t *testing.T) *disk {
	d := &disk{mem: vfs.NewMem()}
	d.space.free.Store(2 * minFree)
	base := vfs.Hook(d.mem, func(op vfs.Op, _ string, size int, call func(int) error) error {
		switch op {
		case vfs.OpSync:
			time.Sleep(time.Duration(d.syncTime.Load()))
		case vfs.OpTruncate:
			d.truncates.Add(1)
		}
		return call(size)
	})
	d.FS = removal.New(base, removal.Options{Dir: removed, Space: &d.space, MinFree: minFree, Logger: slog.Default()})
	t.Cleanup(func() { d.Close(t.Context()) })
	return d
}

// removeFiles creates files and removes their directory.
func (d *disk) removeFiles(t *testing.T, count, size int) {
	t.Helper()
	for i := range count {
		create(t, d.mem, fmt.Sprint("data/old/", i), size)
	}
	succeed(t, d.RemoveAll("data/old"))
	if _, err := d.Stat("data/old"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("stat of the removed directory: got %v, want ErrNotExist", err)
	}
}

// watch returns how long the waiting files take to be freed, and the most that one millisecond frees.
func (d *disk) watch() (took time.Duration, largest uint64) {
	began := time.Now()
	for before := d.Waiting(); before > 0; {
		time.Sleep(time.Millisecond)
		synctest.Wait()
		now := d.Waiting()
		largest = max(largest, before-now)
		before = now
	}
	return time.Since(began), largest
}

func wantNoWaitingFiles(t *testing.T, files vfs.FS) {
	t.Helper()
	if names, _ := files.ReadDir(removed); len(names) > 0 {
		t.Errorf("%s still has the files %v", removed, names)
	}
}

func TestSpaceIsFreedInSteps(t *testing.T) {
	for name, c := range map[string]struct {
		count, size int
		syncTime    time.Duration
		maxStep     uint64
	}{
		"large files": {4, 16 * mib, 0, 2 * mib},
		"small files": {256, mib / 4, 0, 3 * mib},
		"slow fsyncs": {4, 16 * mib, 20 * time.Millisecond, 8 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(t)
				d.syncTime.Store(int64(c.syncTime))
				d.removeFiles(t, c.count, c.size)
				synctest.Wait()
				if got := d.Waiting(); got < 60*mib {
					t.Errorf("%d bytes wait, want nearly 64 MiB", got)
				}
				if free, _ := d.Free(""); free != 2*minFree+d.Waiting() {
					t.Errorf("Free = %d, want it to include the %d waiting bytes", free, d.Waiting())
				}
				took, largest := d.watch()
				if rate := 64 / took.Seconds(); rate < 100 || rate > 300 {
					t.Errorf("freed %.0f MiB/s, want 100 to 300", rate)
				}
				if largest > c.maxStep {
					t.Errorf("freed %d bytes at once, want at most %d", largest, c.maxStep)
				}
				wantNoWaitingFiles(t, d.mem)
			})
		})
	}
}

func TestFreeingKeepsUpWithWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		d.removeFiles(t, 4, 16*mib)
		log, err := vfs.Create(d, "data/log")
		succeed(t, err)
		synctest.Wait()
		for data, i := contents(mib), 0; i < 320; i++ {
			_, err := log.WriteAt(data, 0)
			succeed(t, err, log.Sync())
		}
		if took, _ := d.watch(); took > 20*time.Millisecond {
			t.Errorf("the waiting files took %v, although 320 MiB were written meanwhile", took)
		}
	})
}

func TestLowSpaceIsFreedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		d.removeFiles(t, 4, 16*mib)
		synctest.Wait()
		d.space.free.Store(minFree - 1)
		if took, _ := d.watch(); took > 20*time.Millisecond {
			t.Errorf("the waiting files took %v", took)
		}
		d.removeFiles(t, 1, 16*mib)
		if got := d.Waiting(); got != 0 {
			t.Errorf("%d bytes wait after a removal with low space", got)
		}
		wantNoWaitingFiles(t, d.mem)
	})
}

func TestUnsyncedFileIsRemovedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		f, err := vfs.Create(d, "spool")
		succeed(t, err)
		_, err = f.Write(contents(4 * mib))
		succeed(t, err, f.Close(), d.Remove("spool"))
		if got := d.Waiting(); got != 0 {
			t.Errorf("%d bytes wait", got)
		}
	})
}

func TestOnlyTheLastLinkWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		create(t, d, "data/a", 8*mib)
		succeed(t, d.Link("data/a", "data/b"), d.Remove("data/a"))
		if got := d.Waiting(); got != 0 {
			t.Errorf("%d bytes wait while the file has another name", got)
		}
		succeed(t, d.Remove("data/b"))
		d.watch()
		if d.truncates.Load() == 0 {
			t.Error("the file was not truncated after its last name was removed")
		}
	})
}

func TestOpenFileIsUnlinkedWholeAtTheSamePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		for i := range 4 {
			name := fmt.Sprint("data/", i)
			create(t, d.mem, name, 16*mib)
			reader, err := vfs.Open(d, name)
			succeed(t, err, d.Remove(name))
			defer wantWhole(t, reader, 16*mib)
		}
		if took, _ := d.watch(); took < 200*time.Millisecond {
			t.Errorf("four files took only %v", took)
		}
		wantNoWaitingFiles(t, d.mem)
	})
}

// A file has a name in a live directory and in a snapshot. Whatever happens to one call while both
// are removed, any name that comes back leads to the whole file, and a restart leaves nothing waiting.
func TestFaultAtEveryCall(t *testing.T) {
	const size = 3*mib + mib/2
	names := []string{"data/live/file", "data/snapshots/1/files/file", "data/snapshots/1.tmp/files/file"}
	options := removal.Options{Dir: removed, Logger: slog.New(slog.DiscardHandler)}
	run := func(t *testing.T, d *vfstest.Disk) {
		create(t, d.Mem, names[0], size)
		succeed(t, d.Mem.MkdirAll(path.Dir(names[1]), 0o750), d.Mem.Link(names[0], names[1]), d.Mem.MkdirAll(removed, 0o750))
		syncParents(t, d.Mem, names[1])
		d.EndHung = true
		base, _ := d.Start()
		files := removal.New(base, options)
		_ = files.Rename("data/snapshots/1", "data/snapshots/1.tmp")
		_ = files.RemoveAll("data/snapshots/1.tmp")
		_ = files.Remove(names[0])
		time.Sleep(time.Second)
		if got := files.Waiting(); got != 0 {
			t.Errorf("%d bytes still wait", got)
		}
		files.Close(t.Context())
		d.Cut()

		for _, name := range names {
			if f, err := vfs.Open(d.Mem, name); err == nil {
				wantWhole(t, f, size)
			}
		}
		removal.New(d.Mem, options).Close(t.Context())
		wantNoWaitingFiles(t, d.Mem)
	}
	clean := vfstest.NewDisk(nil)
	synctest.Test(t, func(t *testing.T) { run(t, clean) })
	truncates := 0
	for _, c := range clean.Calls() {
		if c.Op == vfs.OpTruncate {
			truncates++
		}
	}
	if truncates < 3 {
		t.Fatalf("the run without a fault has %d truncations, want at least 3", truncates)
	}
	for _, fault := range vfstest.Faults(clean.Calls()) {
		t.Run(fault.String(), func(t *testing.T) {
			d := vfstest.NewDisk(nil)
			d.Pick(fault.Call, fault.Kind)
			synctest.Test(t, func(t *testing.T) { run(t, d) })
			if !d.Hit() {
				t.Error("the call was not made")
			}
		})
	}
}

func TestRestartFreesTheWaitingFiles(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, ctx := range map[string]context.Context{"graceful stop": t.Context(), "no time to stop": ended} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem, options := vfs.NewMem(), removal.Options{Dir: removed, Logger: slog.Default()}
				files := removal.New(mem, options)
				create(t, mem, "data/old/a", 8*mib)
				create(t, mem, "data/old/b", 8*mib)
				succeed(t, files.RemoveAll("data/old"))
				files.Close(ctx)
				if names, _ := mem.ReadDir(removed); (len(names) > 0) != (ctx == ended) {
					t.Errorf("the files %v wait after Close", names)
				}
				removal.New(mem, options).Close(ended)
				wantNoWaitingFiles(t, mem)
			})
		})
	}
}

func TestStartKeepsFilesThatItDidNotName(t *testing.T) {
	mem := vfs.NewMem()
	create(t, mem, removed+"/notes.txt", 8)
	removal.New(mem, removal.Options{Dir: removed, Logger: slog.Default()}).Close(t.Context())
	if _, err := mem.Stat(removed + "/notes.txt"); err != nil {
		t.Error(err)
	}
}

// Only a failed fsync may have lost a directory's changes.
func TestTruncationAfterADirectoryCouldNotBeSynced(t *testing.T) {
	for op, resumes := range map[string]bool{"open": true, "sync": false} {
		t.Run(op, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				var failed, truncated atomic.Bool
				files := removal.New(vfs.Hook(mem, func(o vfs.Op, name string, size int, call func(int) error) error {
					if o == vfs.OpSyncDir && name == "data/first" && !failed.Swap(true) {
						return &fs.PathError{Op: op, Path: name, Err: errors.New("injected")}
					}
					truncated.CompareAndSwap(false, o == vfs.OpTruncate)
					return call(size)
				}), removal.Options{Dir: removed, Logger: slog.New(slog.DiscardHandler)})
				defer files.Close(t.Context())
				for _, name := range []string{"data/first/file", "data/second/file"} {
					create(t, mem, name, 4*mib)
					succeed(t, files.Remove(name))
					time.Sleep(time.Second)
				}
				if got := truncated.Load(); got != resumes {
					t.Errorf("truncated = %v, want %v", got, resumes)
				}
				if _, err := mem.Clone().Stat("data/first/file"); resumes && err == nil {
					t.Error("the first removal is still not durable")
				}
			})
		})
	}
}
