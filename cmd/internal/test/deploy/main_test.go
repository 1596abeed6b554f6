//go:build deploy && linux

package deploy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const (
	repository = "../../../.."

	// patience limits every wait.
	patience = 2 * time.Minute

	// scratchVariable names the directory for temporary files. It is set only in the isolated process.
	scratchVariable = "DEPLOY_TEST_SCRATCH"
)

var scratch = os.Getenv(scratchVariable)

func TestMain(m *testing.M) {
	step := isolate
	if scratch != "" {
		step = func() error { return runIsolated(m) }
	} else if os.Args[0] == clientPath {
		step = func() error { return runClient(os.Args[1], os.Args[2]) }
	}
	if err := step(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// isolate runs the tests again in new network, mount and PID namespaces. They can then use fixed
// ports, and the kernel removes their processes, links and mounts however they end.
func isolate() error {
	if os.Getenv("WARREN_BINARY") == "" || os.Getuid() != 0 {
		return errors.New("these tests need WARREN_BINARY and root; run .ci/deploy")
	}
	dir, err := os.MkdirTemp("", "warren-deploy-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// The shell is process 1, and reaps the container engine's orphans.
	cmd := exec.Command("bash", append([]string{"-c", `"$0" "$@"; exit`}, os.Args...)...)
	cmd.Env = append(os.Environ(), scratchVariable+"="+dir, "TMPDIR="+dir, "HOME="+dir,
		"KUBECONFIG="+filepath.Join(dir, "kubeconfig"))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL,
		Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	return errors.Join(cmd.Run(), removeCgroup(engineCgroup(dir)))
}

func runIsolated(m *testing.M) error {
	if os.Getppid() != 1 {
		return fmt.Errorf("unset %s", scratchVariable)
	}
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	syscall.Umask(0o022)
	if err := errors.Join(createBridge(), isolateEngine()); err != nil {
		return err
	}
	if m.Run() != 0 {
		return errors.New("the tests failed")
	}
	return nil
}

// output runs a command and returns its standard output. The error includes its standard error.
func output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := output(exec.Command(program, args...))
	check(t, err)
	return out
}

var check = proctest.Must

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

var (
	poller     = proctest.Poller{Timeout: patience, Interval: 200 * time.Millisecond}
	eventually = poller.Eventually
)

// tail returns the end of a log file.
func tail(path string) string {
	text, _ := os.ReadFile(path)
	return string(text[max(0, len(text)-4000):])
}
