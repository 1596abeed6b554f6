//go:build unix

package chaos

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// TestAHookMayLeaveABrokerRunning, which no signal from the terminal reaches.
func TestAHookMayLeaveABrokerRunning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	h := hooked{Target: Target{URLs: []string{"amqp://one/"}}}
	err := h.run(t.Context(), "sleep 600 & echo $! >"+file, 0)
	text, _ := os.ReadFile(file)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if pid == 0 {
		t.Fatalf("nothing was started: %v", err)
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGKILL) }()
	if group, e := syscall.Getpgid(pid); err != nil || e != nil || group == syscall.Getpgrp() {
		t.Errorf("%v; it is in group %d (%v), as this process", err, group, e)
	}
}
