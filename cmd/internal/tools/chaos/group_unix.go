//go:build unix

package chaos

import (
	"os/exec"
	"syscall"
)

// setProcessGroup runs a command in its own process group, which Ctrl-C does not reach.
func setProcessGroup(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) } // the whole group
}
