//go:build processes && unix

package failover

import (
	"io/fs"
	"path/filepath"
	"syscall"
)

// diskBytes returns the disk usage of the data directory. Hard links count once.
func (n *node) diskBytes() (total int64) {
	seen := map[uint64]bool{}
	_ = filepath.WalkDir(n.dir, func(name string, d fs.DirEntry, err error) error {
		var s syscall.Stat_t
		if err == nil && d.Type().IsRegular() && syscall.Lstat(name, &s) == nil && !seen[s.Ino] {
			seen[s.Ino] = true
			total += s.Blocks * 512
		}
		return nil // the node may delete files during the walk
	})
	return total
}
