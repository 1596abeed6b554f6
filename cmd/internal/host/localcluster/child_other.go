//go:build !linux

package localcluster

import (
	"os/exec"
	"syscall"
)

// childAttributes returns nil, because only Linux can make a child die with its parent.
func childAttributes() *syscall.SysProcAttr { return nil }

func startAndWait(c *exec.Cmd, started chan<- error, ended chan<- struct{}) {
	defer close(ended)
	err := c.Start()
	started <- err
	if err == nil {
		_ = c.Wait()
	}
}
