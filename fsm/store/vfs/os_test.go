package vfs_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The tests in this file check the file system behaviour that Warren's storage requires on every
// operating system.

func createSynced(t *testing.T, name, content string) vfs.File {
	t.Helper()
	f, err := vfs.OS{}.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	_, err = f.WriteAt([]byte(content), 0)
	if err := errors.Join(err, f.Sync(), vfs.OS{}.SyncDir(filepath.Dir(name))); err != nil {
		t.Fatal(err)
	}
	return f
}

func wantContent(t *testing.T, f vfs.File, want string) {
	t.Helper()
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, 100)); err != nil || string(got) != want {
		t.Errorf("%s contains %q (%v), want %q", f.Name(), got, err, want)
	}
}

func TestOSRenamesAndRemovesAnOpenFile(t *testing.T) {
	files, dir := vfs.OS{}, t.TempDir()
	f := createSynced(t, dir+"/a", "old")
	if err := errors.Join(files.Rename(dir+"/a", dir+"/b"), files.Remove(dir+"/b")); err != nil {
		t.Fatal(err)
	}
	wantContent(t, f, "old")
}

func TestOSReusesTheNameOfAnOpenFile(t *testing.T) {
	files, dir := vfs.OS{}, t.TempDir()
	replaced, removed := createSynced(t, dir+"/a", "replaced"), createSynced(t, dir+"/b", "removed")
	if err := errors.Join(files.Rename(dir+"/b", dir+"/a"), files.Remove(dir+"/a")); err != nil {
		t.Fatal(err)
	}
	wantContent(t, createSynced(t, dir+"/a", "new"), "new")
	wantContent(t, replaced, "replaced")
	wantContent(t, removed, "removed")
}

func TestOSAllocateKeepsSizeAndContent(t *testing.T) {
	f := createSynced(t, t.TempDir()+"/a", "content")
	for _, size := range []int64{1, 1 << 20, 2} {
		if err := f.Allocate(size); err != nil {
			t.Fatal(err)
		}
		wantContent(t, f, "content")
	}
}

func TestOSLockIsExclusiveUntilClosed(t *testing.T) {
	files, name := vfs.OS{}, t.TempDir()+"/lock"
	for range 2 {
		lock, err := files.Lock(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := files.Lock(name); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("second lock: %v, want ErrLocked", err)
		}
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOSReportsFreeSpace(t *testing.T) {
	if free, err := vfs.Free(t.TempDir()); err != nil || free == 0 {
		t.Errorf("%d bytes free: %v", free, err)
	}
}

func TestOSReportsMissingPaths(t *testing.T) {
	files, dir := vfs.OS{}, t.TempDir()
	for _, name := range []string{dir + "/missing", dir + "/missing/too"} {
		_, open := files.OpenFile(name, os.O_RDONLY, 0)
		_, free := vfs.Free(name)
		for op, err := range map[string]error{"open": open, "free": free, "sync": files.SyncDir(name),
			"remove": files.Remove(name), "rename": files.Rename(name, dir+"/new")} {
			if !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s %s: %v, want ErrNotExist", op, name, err)
			}
		}
	}
}
