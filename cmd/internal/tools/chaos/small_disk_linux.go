package chaos

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// smallDisk is a detached tmpfs that is reachable only through a file descriptor of this process.
// The kernel frees it when this process and the node exit, even after a crash.
type smallDisk struct{ root *os.File }

// newSmallDisk creates a tmpfs of the given size. It requires root.
func newSmallDisk(bytes int) (*smallDisk, error) {
	context, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(context)
	if err = unix.FsconfigSetString(context, "size", strconv.Itoa(bytes)); err == nil {
		err = unix.FsconfigCreate(context)
	}
	if err != nil {
		return nil, err
	}
	root, err := unix.Fsmount(context, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return &smallDisk{os.NewFile(uintptr(root), "small disk")}, nil
}

// path returns the disk's root directory. The path is also valid in child processes.
func (d *smallDisk) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), d.root.Fd()) }

func (d *smallDisk) close() error { return d.root.Close() }

func (d *smallDisk) ballast() string { return d.path() + "/ballast" }

// fill allocates all free space but the given bytes, as another program might, until release.
func (d *smallDisk) fill(leave int64) error {
	f, err := os.OpenFile(d.ballast(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	for taken, step := info.Size(), int64(1<<20); step >= 4096; {
		if free, err := vfs.Free(d.path()); err != nil || int64(free) <= leave {
			return err
		}
		if err := unix.Fallocate(int(f.Fd()), 0, taken, step); err != nil {
			step /= 2
			continue
		}
		taken += step
	}
	return nil
}

func (d *smallDisk) release() error { return os.Remove(d.ballast()) }
