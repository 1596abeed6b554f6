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

	"github.com/warrenmq/warren/broker/diagnosis"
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
		status diagnosis.Status
		detail string
	}{
		{faultyDisk{syncTime: time.Millisecond}, diagnosis.Fsync, diagnosis.OK, "p99 1.0 ms in 200 fsyncs"},
		{faultyDisk{syncTime: 100 * time.Millisecond}, diagnosis.Fsync, diagnosis.Warn, "p99 100.0 ms in 10 fsyncs"},
		{faultyDisk{syncTime: 3 * time.Second}, diagnosis.Fsync, diagnosis.Fail, "3000.0 ms"},
		{faultyDisk{syncTime: time.Minute}, diagnosis.Fsync, diagnosis.Fail, "did not respond"},
		{faultyDisk{syncErr: syscall.EIO}, diagnosis.Fsync, diagnosis.Fail, syscall.EIO.Error()},
		{faultyDisk{}, checkLinks, diagnosis.OK, "supported"},
		{faultyDisk{linkErr: syscall.EPERM}, checkLinks, diagnosis.Fail, syscall.EPERM.Error()},
	} {
		parent := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			expect(t, c.check, c.status, c.detail, checkDisk(ctx, c.disk, filepath.Join(parent, "a", "b"), 0)...)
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
	expect(t, checkDataDir, diagnosis.Warn, "in use", checkDisk(t.Context(), faultyDisk{}, dir, 0)...)
	entries, _ := os.ReadDir(dir)
	if info, err := os.Stat(dir); err != nil || len(entries) != 1 || runtime.GOOS == "linux" && !info.ModTime().Equal(now) {
		t.Errorf("the directory has changed: %v, %v", entries, err)
	}

	results := checkDisk(t.Context(), faultyDisk{}, filepath.Join(dir, "lock"), 0)
	expect(t, checkDataDir, diagnosis.Fail, "not a directory", results...)
	expect(t, diagnosis.Fsync, diagnosis.Skipped, "cannot be used", results...)
}
