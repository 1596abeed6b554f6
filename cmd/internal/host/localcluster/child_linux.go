package localcluster

import "syscall"

// childAttributes makes a child die with its parent. The child gets its own process group, so that
// Ctrl-C reaches only the parent, which then stops the child gracefully.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
