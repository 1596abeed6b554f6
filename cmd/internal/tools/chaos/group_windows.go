package chaos

import (
	"os/exec"
	"syscall"
)

// setProcessGroup runs a command in its own process group, which Ctrl-C does not reach.
func setProcessGroup(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
