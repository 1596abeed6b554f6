package server

import (
	"path/filepath"

	"github.com/warrenmq/warren/broker/internal/limit/spool"
)

// unknownSpare limits the spool on a file system that does not report its free space, in bytes.
const unknownSpare = 1 << 30

// newSpool returns a spool in a subdirectory of the data directory.
func newSpool(c *Config, name string) *spool.Spool {
	spare := func() uint64 {
		free, err := c.Cluster.DiskFree()
		if err != nil {
			return unknownSpare
		}
		return free - min(free, 2*c.MinDiskFree) // the node reclaims space below that
	}
	return spool.New(c.Cluster.Files, filepath.Join(c.Cluster.DataDir, name), spare)
}
