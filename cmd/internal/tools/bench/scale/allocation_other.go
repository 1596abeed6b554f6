//go:build !unix

package main

import "io/fs"

// allocation only lets the package compile. A run fails earlier, because package usage needs Linux.
func allocation(fs.FileInfo) (inode uint64, bytes int64) { return 0, 0 }
