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

// A hook may start a background process, which must be out of reach of the terminal's signals.
func TestHookMayLeaveBrokerRunning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	inj := hookInjector{Target: Target{URLs: []string{"amqp://one/"}}}
	err := inj.run(t.Context(), "sleep 600 & echo $! >"+file, 0)
	text, _ := os.ReadFile(file)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if pid == 0 {
		t.Fatalf("the hook started no process: %v", err)
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGKILL) }()
	if group, e := syscall.Getpgid(pid); err != nil || e != nil || group == syscall.Getpgrp() {
		t.Errorf("hook error %v; got process group %d (%v), want a group other than the test's", err, group, e)
	}
}
