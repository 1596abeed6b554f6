//go:build !linux

package localcluster

import "syscall"

// childAttributes returns nil, because only Linux can make a child die with its parent.
func childAttributes() *syscall.SysProcAttr { return nil }
