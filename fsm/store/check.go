package store

import (
	"errors"
	"os"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// CheckIndex reads the index of the message file at name, which need not be in a Dir. It returns a
// *Damage if Dir.ReadIndex would.
func CheckIndex(files vfs.FS, name string, queue uint64, f File) error {
	d := &Dir{fs: singleFile{files, name}, handles: make(map[string]*handle)}
	defer d.Close()
	_, err := d.ReadIndex(queue, f)
	if corruption, ok := errors.AsType[*Damage](err); ok {
		corruption.File = name
	}
	return err
}

// singleFile is a file system that opens the same file under every name.
type singleFile struct {
	vfs.FS
	name string
}

func (s singleFile) OpenFile(_ string, flag int, perm os.FileMode) (vfs.File, error) {
	return s.FS.OpenFile(s.name, flag, perm)
}
