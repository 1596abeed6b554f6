//go:build !linux

package failover

import "syscall"

func childAttributes() *syscall.SysProcAttr { return nil }

func (n *node) mount(int) { n.t.Skip("mounting a tmpfs requires Linux") }
