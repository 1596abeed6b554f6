package localcluster

import (
	"os/exec"
	"runtime"
	"syscall"
)

// childAttributes makes a child die with its parent. The child gets its own process group, so that
// Ctrl-C reaches only the parent, which then stops the child gracefully.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// startAndWait starts a process and waits for it on the same OS thread, because Linux sends the
// parent-death signal when the starting thread exits, not when the parent process does.
func startAndWait(c *exec.Cmd, started chan<- error, ended chan<- struct{}) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(ended)
	err := c.Start()
	started <- err
	if err == nil {
		_ = c.Wait()
	}
}
