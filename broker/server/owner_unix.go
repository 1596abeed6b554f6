//go:build unix

package server

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// keepingOwner returns the operating system's file system. In a process that runs as root, new
// files get the owner of dir, so that the node's own user can open them. If root owns dir, as it
// does a Kubernetes volume, they get the owner of the node's identity file.
func keepingOwner(dir string) vfs.FS {
	if os.Geteuid() != 0 {
		return vfs.OS{}
	}
	for _, name := range []string{dir, filepath.Join(dir, "identity")} {
		if info, err := os.Stat(name); err == nil {
			if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
				return ownedFS{uid: int(owner.Uid), gid: int(owner.Gid)}
			}
		}
	}
	return vfs.OS{}
}

// ownedFS sets the owner of every file and directory that it is asked to create. It does so for
// existing ones too, which an interrupted run may have left to root.
type ownedFS struct {
	vfs.OS
	uid, gid int
}

// OpenFile does not write through a symbolic link, which the less privileged owner may have made.
func (o ownedFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE == 0 {
		return o.OS.OpenFile(name, flag, perm)
	}
	f, err := o.OS.OpenFile(name, flag|syscall.O_NOFOLLOW, perm)
	if err != nil {
		return nil, err
	}
	if err := os.Lchown(name, o.uid, o.gid); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// MkdirAll sets the owner of the last directory only; the stores create one level at a time.
func (o ownedFS) MkdirAll(name string, perm os.FileMode) error {
	if err := o.OS.MkdirAll(name, perm); err != nil {
		return err
	}
	return os.Lchown(name, o.uid, o.gid)
}
