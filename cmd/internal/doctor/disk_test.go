package doctor

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// faultyDisk is the real disk with an fsync that only takes virtual time.
type faultyDisk struct {
	vfs.OS
	syncTime         time.Duration
	syncErr, linkErr error
}

type faultyFile struct {
	vfs.File
	disk faultyDisk
}

func (d faultyDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := d.OS.OpenFile(name, flag, perm)
	return faultyFile{f, d}, err
}

func (d faultyDisk) Link(_, _ string) error { return d.linkErr }

func (f faultyFile) Sync() error {
	<-time.After(f.disk.syncTime)
	return f.disk.syncErr
}

func TestDiskVerdicts(t *testing.T) {
	for _, c := range []struct {
		disk   faultyDisk
		check  string
		status Status
		detail string
	}{
		{faultyDisk{syncTime: time.Millisecond}, checkFsync, OK, "p99 1.0 ms in 200 fsyncs"},
		{faultyDisk{syncTime: 100 * time.Millisecond}, checkFsync, Warn, "p99 100.0 ms in 10 fsyncs"},
		{faultyDisk{syncTime: 3 * time.Second}, checkFsync, Fail, "3000.0 ms"},
		{faultyDisk{syncTime: time.Minute}, checkFsync, Fail, "did not respond"},
		{faultyDisk{syncErr: syscall.EIO}, checkFsync, Fail, syscall.EIO.Error()},
		{faultyDisk{}, checkLinks, OK, "supported"},
		{faultyDisk{linkErr: syscall.EPERM}, checkLinks, Fail, syscall.EPERM.Error()},
	} {
		parent := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			verify(t, find(t, checkDisk(ctx, c.disk, filepath.Join(parent, "a", "b"), 0), "", c.check), c.status, c.detail)
			<-time.After(time.Hour) // until a hung probe has ended
		})
		if left, _ := os.ReadDir(parent); len(left) > 0 {
			t.Errorf("%+v left %v", c.disk, left)
		}
	}
}

func TestLiveDirectoryIsNotChanged(t *testing.T) {
	dir := t.TempDir()
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := os.Chtimes(dir, now, now); err != nil {
		t.Fatal(err)
	}
	verify(t, find(t, checkDisk(t.Context(), faultyDisk{}, dir, 0), "", checkDataDir), Warn, "in use")
	entries, _ := os.ReadDir(dir)
	if info, err := os.Stat(dir); err != nil || len(entries) != 1 || runtime.GOOS == "linux" && !info.ModTime().Equal(now) {
		t.Errorf("the directory has changed: %v, %v", entries, err)
	}

	results := checkDisk(t.Context(), faultyDisk{}, filepath.Join(dir, "lock"), 0)
	verify(t, find(t, results, "", checkDataDir), Fail, "not a directory")
	verify(t, find(t, results, "", checkFsync), Skipped, "cannot be used")
}
