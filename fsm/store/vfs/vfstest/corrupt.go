package vfstest

import (
	"fmt"
	"os"
	"path"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Rot describes one way to corrupt one file while no process is running.
type Rot struct {
	File string
	What string // "flip" a bit, "cut" (truncate), "zero" a block, or "gone" (remove)
	At   int64  // byte offset; 0 for "gone"
}

func (r Rot) String() string { return fmt.Sprintf("%s: %s at byte %d", r.File, r.What, r.At) }

// Walk returns the paths of all files under dir, in lexical order.
func Walk(fs vfs.FS, dir string) (files []string, err error) {
	names, err := fs.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := fs.Stat(name)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, name)
			continue
		}
		below, err := Walk(fs, name)
		if err != nil {
			return nil, err
		}
		files = append(files, below...)
	}
	return files, nil
}

// Rots returns the corruptions to test for every file under dir. Each file gets about flips
// single-bit flips at evenly spaced bytes, or one per byte if it is shorter than that. Each file is
// also truncated and zeroed at several offsets, and removed.
func Rots(fs vfs.FS, dir string, flips int64) (all []Rot, err error) {
	cuts := min(16, 2*flips)
	files, err := Walk(fs, dir)
	if err != nil {
		return nil, err
	}
	for _, name := range files {
		info, err := fs.Stat(name)
		if err != nil {
			return nil, err
		}
		size := info.Size()
		for at := int64(0); at < size; at += max(1, size/flips) {
			all = append(all, Rot{name, "flip", at})
		}
		for at := int64(0); at < size; at += max(1, size/cuts) {
			all = append(all, Rot{name, "cut", at}, Rot{name, "zero", at})
		}
		all = append(all, Rot{name, "gone", 0})
	}
	return all, nil
}

// zeroBytes is the number of bytes that the "zero" corruption overwrites.
const zeroBytes = 512

// Do corrupts the file. The change is visible through all hard links, except that "gone" removes
// only the named link.
func (r Rot) Do(fs vfs.FS) error {
	switch r.What {
	case "flip":
		return vfs.FlipBit(fs, r.File, 8*r.At+r.At%8)
	case "gone":
		if err := fs.Remove(r.File); err != nil {
			return err
		}
		return fs.SyncDir(path.Dir(r.File))
	}
	f, err := fs.OpenFile(r.File, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if r.What == "cut" {
		err = f.Truncate(r.At)
	} else {
		var info os.FileInfo
		if info, err = f.Stat(); err != nil {
			return err
		}
		_, err = f.WriteAt(make([]byte, min(zeroBytes, info.Size()-r.At)), r.At)
	}
	if err != nil {
		return err
	}
	return f.Sync()
}
