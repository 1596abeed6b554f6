package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// exitSettings is the exit status for a setting that a restart does not fix.
const exitSettings = 78

// noHardLinks lists the errors by which file systems refuse every hard link.
var noHardLinks = []error{errors.ErrUnsupported, fs.ErrPermission, syscall.EXDEV, syscall.EMLINK,
	syscall.EINVAL, syscall.Errno(1)} // 1 is ERROR_INVALID_FUNCTION on Windows

// checkHardLinks returns an error if dir is on a file system without hard links. Every snapshot
// with messages would fail there, and the log would grow until the disk is full. Other errors, such
// as a full disk, are left to the stores.
func checkHardLinks(files vfs.FS, dir string) error {
	name, link := filepath.Join(dir, "link-check"), filepath.Join(dir, "link-check.2")
	f, err := vfs.Create(files, name)
	if err != nil {
		return nil
	}
	_ = f.Close()
	err = files.Link(name, link)
	_, _ = files.Remove(name), files.Remove(link)
	if !slices.ContainsFunc(noHardLinks, func(e error) bool { return errors.Is(err, e) }) {
		return nil
	}
	return &exitError{exitSettings, fmt.Errorf("the data directory %s does not support hard links, which snapshots "+
		"need: %w; move it to a local file system such as ext4 or XFS", dir, err)}
}
