package removal_test

import (
	"bytes"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/broker/internal/limit/removal"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func isOnOverlayFS(t *testing.T, name string) bool {
	var s unix.Statfs_t
	succeed(t, unix.Statfs(name, &s))
	return uint32(s.Type) == unix.OVERLAYFS_SUPER_MAGIC
}

// Each case reaches a real file without the FS, as another program would. The step overlayfs of .ci/run
// repeats the test on that file system.
func TestReachableFileIsNotTruncated(t *testing.T) {
	const size = 4 * mib
	wantFile := func(t *testing.T, name string) {
		f, err := vfs.Open(vfs.OS{}, name)
		succeed(t, err)
		defer f.Close()
		wantWhole(t, f, size)
	}
	for name, reach := range map[string]func(t *testing.T, file, outside string) (check func()){
		"not reachable": func(*testing.T, string, string) func() { return nil },
		"open": func(t *testing.T, file, _ string) func() {
			f, err := vfs.Open(vfs.OS{}, file)
			succeed(t, err)
			return func() {
				wantWhole(t, f, size)
				succeed(t, f.Close())
			}
		},
		"mapped": func(t *testing.T, file, _ string) func() {
			f, err := vfs.Open(vfs.OS{}, file)
			succeed(t, err)
			mapped, unmap, err := f.Map(size)
			succeed(t, err, f.Close())
			return func() {
				if !bytes.Equal(mapped, contents(size)) {
					t.Error("the mapping has changed")
				}
				succeed(t, unmap())
			}
		},
		"hard link": func(t *testing.T, file, outside string) func() {
			succeed(t, os.Link(file, outside+"/file"))
			return func() { wantFile(t, outside+"/file") }
		},
		"symbolic link to a file": func(t *testing.T, file, outside string) func() {
			succeed(t, os.Rename(file, outside+"/file"), os.Symlink(outside+"/file", file))
			return func() { wantFile(t, outside+"/file") }
		},
		"symbolic link to a directory": func(t *testing.T, file, outside string) func() {
			succeed(t, os.Rename(file, outside+"/file"), os.Symlink(outside, file))
			return func() { wantFile(t, outside+"/file") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				data := t.TempDir()
				create(t, vfs.OS{}, data+"/old/file", size)
				check := reach(t, data+"/old/file", t.TempDir())
				var truncated atomic.Bool
				files := removal.New(vfs.Hook(vfs.OS{}, func(op vfs.Op, _ string, size int, call func(int) error) error {
					truncated.CompareAndSwap(false, op == vfs.OpTruncate)
					return call(size)
				}), removal.Options{Dir: data + "/removed", Logger: slog.Default()})
				defer files.Close(t.Context())
				succeed(t, files.RemoveAll(data+"/old"))
				time.Sleep(time.Second)
				if got, want := truncated.Load(), check == nil && !isOnOverlayFS(t, data); got != want {
					t.Errorf("truncated = %v, want %v", got, want)
				}
				if left, _ := os.ReadDir(data + "/removed"); len(left) > 0 || files.Waiting() > 0 {
					t.Errorf("%d files and %d bytes still wait", len(left), files.Waiting())
				}
				if check != nil {
					check()
				}
			})
		})
	}
}
