//go:build unix

package failover

import (
	"io/fs"
	"path/filepath"
	"syscall"
)

// diskBytes is what the data directory takes on the disk; a file with several names counts once.
func (n *node) diskBytes() (total int64) {
	seen := map[uint64]bool{}
	_ = filepath.WalkDir(n.dir, func(name string, d fs.DirEntry, err error) error {
		var s syscall.Stat_t
		if err == nil && d.Type().IsRegular() && syscall.Lstat(name, &s) == nil && !seen[s.Ino] {
			seen[s.Ino] = true
			total += s.Blocks * 512
		}
		return nil // files come and go meanwhile
	})
	return total
}
