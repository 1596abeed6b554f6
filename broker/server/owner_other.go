//go:build !unix

package server

import "github.com/warrenmq/warren/fsm/store/vfs"

// keepingOwner returns the operating system's file system, on which new files inherit the access
// rights of their directory.
func keepingOwner(string) vfs.FS { return vfs.OS{} }
