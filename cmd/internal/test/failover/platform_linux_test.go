package failover

import (
	"fmt"
	"os"
	"syscall"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// childAttributes makes a program exit with the test process.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// mount mounts a tmpfs of the given size on the data directory of a node that has not been started.
func (n *node) mount(size int) {
	n.t.Helper()
	proctest.Must(n.t, os.MkdirAll(n.dir, 0o755))
	if err := syscall.Mount("tmpfs", n.dir, "tmpfs", 0, fmt.Sprintf("size=%d", size)); err != nil {
		n.t.Fatalf("mount a small disk (this test must run as root): %v", err)
	}
	n.t.Cleanup(func() {
		n.Kill()
		if err := syscall.Unmount(n.dir, syscall.MNT_DETACH); err != nil {
			n.t.Error(err)
		}
	})
}
