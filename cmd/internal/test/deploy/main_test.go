//go:build deploy && linux

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// scratchVariable names the directory for temporary files. It is set only in the isolated process.
const scratchVariable = "DEPLOY_TEST_SCRATCH"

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
	cmd.Env = append(os.Environ(), scratchVariable+"="+dir, "TMPDIR="+dir, "HOME="+dir)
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
	_, err := output(exec.Command("ip", "link", "set", "lo", "up"))
	if err := errors.Join(err, isolateEngine()); err != nil {
		return err
	}
	if m.Run() != 0 {
		return errors.New("the tests failed")
	}
	return nil
}

func startDaemon(program string, args ...string) error {
	log, err := os.Create(filepath.Join(scratch, program+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	return cmd.Start()
}
