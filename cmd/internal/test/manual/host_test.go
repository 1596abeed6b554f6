//go:build manual && linux

package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// timeout bounds each script and each wait.
const timeout = 5 * time.Minute

// host is a set of namespaces. Its processes, mounts and network interfaces end with its first
// process, which ends with the test.
type host struct {
	t       *testing.T
	pid     int    // of the first process
	dir     string // working directory of scripts, as the host sees it
	env     []string
	profile string // runs before each script

	extraTime time.Duration // added to the timeout of scripts
}

// startHost runs a script as the first process of a new host.
func startHost(t *testing.T, script string, env ...string) *host {
	dir := t.TempDir()
	c := exec.Command("bash", "-euc", script)
	c.Dir, c.Env, c.Stderr = dir, append(os.Environ(), env...), os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Unshareflags: syscall.CLONE_NEWNS, // also makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
	}
	check(t, c.Start())
	t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	return &host{t: t, pid: c.Process.Pid, dir: dir}
}

// newWorkstation returns a host with this machine's files, and warren on its PATH. Go takes
// modules from the module cache.
func newWorkstation(t *testing.T) *host {
	bin := t.TempDir()
	check(t, os.Symlink(proctest.Binary(t), filepath.Join(bin, "warren")))
	h := startHost(t, "exec sleep infinity")
	h.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WARREN_") })
	modules := strings.TrimSpace(h.run("mount -t proc proc /proc; ip link set lo up; go env GOMODCACHE"))
	h.env = append(h.env, "PATH="+bin+":"+os.Getenv("PATH"), "GOPROXY=file://"+modules+"/cache/download", "GOSUMDB=off")
	return h
}

// bootDebian returns a host that runs systemd on a root file system of its own.
func bootDebian(t *testing.T, name string) *host {
	h := startHost(t, readFile(t, "testdata/boot"),
		"NAME="+name, "CGROUP="+newCgroup(t), "HOST_IMAGE="+proctest.Env(t, "HOST_IMAGE"))
	h.dir, h.env = "/root", []string{"HOME=/root", "PATH=/usr/sbin:/usr/bin"}
	// Until systemd runs, a script could still reach this machine's files.
	eventually(t, func() error {
		if program := readFile(t, fmt.Sprintf("/proc/%d/comm", h.pid)); program != "systemd\n" {
			return fmt.Errorf("%s has not started systemd, but %s", name, program)
		}
		return nil
	})
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := h.try("journalctl --lines 15 --unit 'warren*' --unit prometheus")
			t.Logf("journal of %s:\n%s", name, journal)
		}
	})
	return h
}

// newCgroup creates a cgroup below that of this process, and removes it after the test.
func newCgroup(t *testing.T) string {
	mount, err := exec.Command("findmnt", "--first-only", "--noheadings", "--types=cgroup2", "--output=TARGET").Output()
	if err != nil {
		t.Fatalf("systemd needs a mounted cgroup2 file system: %v", err)
	}
	_, own, _ := strings.Cut(readFile(t, "/proc/self/cgroup"), "0::")
	cgroup, err := os.MkdirTemp(strings.TrimSpace(string(mount))+strings.TrimSpace(own), "warren-manual-")
	check(t, err)
	t.Cleanup(func() {
		eventually(t, func() error { return exec.Command("find", cgroup, "-type", "d", "-delete").Run() })
	})
	check(t, os.Chmod(cgroup, 0o755))
	return cgroup
}

func (h *host) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), timeout+h.extraTime)
	h.t.Cleanup(cancel)
	c := exec.CommandContext(ctx, "nsenter", "--all", "--target", strconv.Itoa(h.pid),
		"env", "--chdir", h.dir, "bash", "-euo", "pipefail", "-c", h.profile+script)
	c.Env, c.WaitDelay = h.env, 10*time.Second
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no terminal and no job control signals
	return c
}

// try runs a script up to its first failing command, and returns all of its output.
func (h *host) try(script string) (string, error) {
	output, err := h.command(script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%.200s: %w\n%s", script, err, output)
	}
	return string(output), err
}

// run requires a script to succeed and to print the wanted texts.
func (h *host) run(script string, wanted ...string) string {
	h.t.Helper()
	output, err := h.try(script)
	check(h.t, err)
	requireText(h.t, output, wanted...)
	return output
}

// fail requires a script to exit with status 1 and to print the reason.
func (h *host) fail(script, reason string) string {
	h.t.Helper()
	return h.run(script+" || echo exit status $?", "exit status 1\n", reason)
}

// await repeats a script until it succeeds.
func (h *host) await(script string) {
	h.t.Helper()
	eventually(h.t, func() error {
		_, err := h.try(script)
		return err
	})
}

// start runs a script in the background, with its output in the files NAME.out and NAME.err. When
// it ends, NAME.status has its exit status.
func (h *host) start(name, script string) {
	h.t.Helper()
	h.run(fmt.Sprintf("(trap 'echo $? >%[1]s.status' EXIT\n%[2]s\n) >%[1]s.out 2>%[1]s.err &", name, script))
	h.t.Cleanup(func() {
		if h.t.Failed() {
			output, _ := h.try("tail " + name + ".* | cut -c -200")
			h.t.Log(output)
		}
	})
}

// write creates a file in the working directory.
func (h *host) write(name, text string) {
	h.t.Helper()
	check(h.t, os.WriteFile(fmt.Sprintf("/proc/%d/root%s/%s", h.pid, h.dir, name), []byte(text), 0o600))
}

var eventually = proctest.Poller{Timeout: timeout, Interval: 200 * time.Millisecond}.Eventually
