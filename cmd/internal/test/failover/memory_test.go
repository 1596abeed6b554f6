//go:build processes

package failover

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// memoryCgroup creates a cgroup (v2 or v1) with a memory limit and returns the path of its
// cgroup.procs file, or "" if that is not possible.
func memoryCgroup(t *testing.T, limit int64) (procsFile string) {
	root, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		root, file = "/sys/fs/cgroup", "memory.max"
	}
	dir := filepath.Join(root, fmt.Sprintf("warren-test-%d", os.Getpid()))
	if os.Mkdir(dir, 0o755) != nil {
		return ""
	}
	t.Cleanup(func() { _ = os.Remove(dir) }) // runs after the node has exited
	if os.WriteFile(filepath.Join(dir, file), []byte(strconv.FormatInt(limit, 10)), 0o644) != nil {
		return ""
	}
	return filepath.Join(dir, "cgroup.procs")
}

// joinCgroup moves a running node into the cgroup with the given cgroup.procs file.
func (n *node) joinCgroup(procsFile string) {
	n.t.Helper()
	if err := os.WriteFile(procsFile, []byte(strconv.Itoa(n.process.PID())), 0o644); err != nil {
		n.t.Fatalf("move %s into its cgroup: %v", n.id, err)
	}
}

// processContext returns a context that is cancelled when the node exits, so that clients do not
// wait for it to restart.
func (n *node) processContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(n.t.Context())
	done := n.process.Done()
	go func() {
		select {
		case <-done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// sampleRSS samples the node's resident memory every 20 ms.
func (n *node) sampleRSS() *sampler {
	pid := n.process.PID()
	return sample(n.t, 20*time.Millisecond, func() (int64, error) {
		used, err := usage.Of([]int{pid})
		return used.Resident, err
	})
}
