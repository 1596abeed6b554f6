package storage

import (
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// maxFlippedBits limits the corrections of one survey, each of which reads the log again.
const maxFlippedBits = 8

// FlippedBit is a bit of a log segment that a checksum shows to be inverted.
type FlippedBit struct {
	File string
	Bit  int64 // as for vfs.FlipBit
}

func (b FlippedBit) String() string {
	return fmt.Sprintf("bit %d of byte %d in %s", b.Bit%8, b.Bit/8, b.File)
}

// openCorrected opens a log for inspection. If inverting a few bits makes a corrupt log intact, it
// returns those bits and the log as if they were corrected. Otherwise it returns the first error.
func openCorrected(opt logstore.Options) (*logstore.Store, []FlippedBit, error) {
	files := &correctedFS{FS: discardFS{opt.FS}}
	opt.FS = files
	log, first := logstore.Open(opt)
	for err := first; err != nil; log, err = logstore.Open(opt) {
		corruption, ok := errors.AsType[*logstore.DamageError](err)
		if !ok {
			return nil, nil, err
		}
		bit, found := corruption.FlippedBit(files)
		if !found {
			return nil, nil, first
		}
		if len(files.bits) == maxFlippedBits {
			return nil, nil, fmt.Errorf("%w; a recovery corrects at most %d flipped bits, and the log has more", first, maxFlippedBits)
		}
		files.bits = append(files.bits, FlippedBit{corruption.File, bit})
	}
	if last := log.LastWrite(); last.FlippedBit != 0 { // discardFS has dropped that correction
		files.bits = append(files.bits, FlippedBit{last.File, last.FlippedBit})
	}
	return log, files.bits, nil
}

// correctedFS inverts bits in what ReadAt returns.
type correctedFS struct {
	vfs.FS
	bits []FlippedBit
}

func (c *correctedFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return correctedFile{f, c}, nil
}

type correctedFile struct {
	vfs.File
	fs *correctedFS
}

func (f correctedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	for _, b := range f.fs.bits {
		if i := b.Bit/8 - off; i >= 0 && i < int64(n) && path.Clean(b.File) == path.Clean(f.Name()) {
			p[i] ^= 1 << (b.Bit % 8)
		}
	}
	return n, err
}
