package chaos

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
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

// fill allocates all free space to one file, as another program might, until release is called.
func (d *smallDisk) fill() (release func() error, err error) {
	name := d.path() + "/ballast"
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	taken := int64(0)
	for step := int64(1 << 20); step >= 4096; {
		if err := unix.Fallocate(int(f.Fd()), 0, taken, step); err != nil {
			step /= 2
			continue
		}
		taken += step
	}
	return func() error {
		_ = f.Close()
		return os.Remove(name)
	}, nil
}
