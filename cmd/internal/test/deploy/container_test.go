//go:build deploy && linux

package deploy

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// addresses counts the IP addresses given out. None is used twice.
var addresses atomic.Int32

func ip(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	_, err := output(cmd)
	return err
}

// createBridge connects the tests to their containers. The bridge has a fixed MAC address, because
// it would otherwise take that of a container.
func createBridge() error {
	return ip("link set lo up", "link add br0 address 02:00:00:00:00:01 type bridge",
		"addr add 10.77.255.254/16 dev br0", "link set br0 up")
}

// containerSpec describes a container of the Warren image.
type containerSpec struct {
	name     string
	command  []string
	env      []string
	uid, gid uint32
	groups   []uint32
	volumes  map[string]string // directories outside, by path inside
}

// A container is a process with a new IP address and a root directory that it cannot write to.
// Like the image, that has the binary and no shell or /tmp.
type container struct {
	containerSpec
	ip, root, log string
	process       *os.Process
	exited        chan struct{} // closed when the process has exited
	err           error         // the result of the process, once it has exited
}

func startContainer(t *testing.T, spec containerSpec) *container {
	t.Helper()
	n := addresses.Add(1)
	c := &container{containerSpec: spec, ip: fmt.Sprintf("10.77.%d.%d", n/250, n%250+1),
		root: filepath.Join(scratch, fmt.Sprint("root", n)), exited: make(chan struct{})}
	c.log = c.root + ".log"
	check(t, os.MkdirAll(filepath.Join(c.root, "etc"), 0o755))
	check(t, os.WriteFile(filepath.Join(c.root, "warren"), nil, 0o755))
	c.setHosts(t, nil)
	log, err := os.Create(c.log)
	check(t, err)
	defer log.Close()

	cmd := c.newCommand(spec.command)
	cmd.Stdout, cmd.Stderr = log, log
	started := make(chan error)
	go func() {
		defer close(c.exited)
		runtime.LockOSThread() // never unlocked, so the thread and its namespaces end with the goroutine
		// Podman may name its own links vethN.
		err := c.enterNamespaces(fmt.Sprint("pod", n))
		if err == nil {
			err = cmd.Start()
		}
		if started <- err; err == nil {
			c.err = cmd.Wait()
		}
	}()
	check(t, <-started)
	c.process = cmd.Process
	t.Cleanup(func() {
		c.stop(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("log of %s at %s:\n%s", c.name, c.ip, tail(c.log))
		}
	})
	check(t, ip(fmt.Sprintf("link set pod%d master br0 up", n)))
	return c
}

// enterNamespaces moves the calling thread into the container's new network and mount namespaces.
func (c *container) enterNamespaces(link string) error {
	if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS); err != nil {
		return err
	}
	mounts := map[string]string{"/warren": os.Getenv("WARREN_BINARY"), "/proc": "/proc"}
	maps.Copy(mounts, c.volumes)
	for inside, source := range mounts {
		target := filepath.Join(c.root, inside)
		if inside != "/warren" {
			if err := os.MkdirAll(target, 0o755); err != nil {
				return err
			}
		}
		if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount %s: %w", inside, err)
		}
	}
	return ip("link set lo up", "link add eth0 type veth peer name "+link+" netns 1",
		"addr add "+c.ip+"/16 dev eth0", "link set eth0 up")
}

// newCommand returns a command with the container's root directory, user and environment.
func (c *container) newCommand(args []string) *exec.Cmd {
	return &exec.Cmd{Path: args[0], Args: args, Env: append([]string{"HOSTNAME=" + c.name}, c.env...), Dir: "/",
		SysProcAttr: &syscall.SysProcAttr{Chroot: c.root,
			Credential: &syscall.Credential{Uid: c.uid, Gid: c.gid, Groups: c.groups}}}
}

// exec runs a command in the container, as kubectl exec does.
func (c *container) exec(input string, args ...string) (out string, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // as in startContainer
		if err = c.joinNamespaces(); err == nil {
			cmd := c.newCommand(args)
			cmd.Stdin = strings.NewReader(input)
			out, err = output(cmd)
		}
	}()
	<-done
	return out, err
}

func (c *container) joinNamespaces() error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	for _, kind := range []string{"net", "mnt"} {
		namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", c.process.Pid, kind))
		if err != nil {
			return err
		}
		defer namespace.Close()
		if err := unix.Setns(int(namespace.Fd()), 0); err != nil {
			return err
		}
	}
	return nil
}

// warren runs the command line in the container and returns its output.
func (c *container) warren(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.exec("", append([]string{"/warren"}, args...)...)
	check(t, err)
	return out
}

// setHosts replaces the names that the container can resolve. Go caches the file for five seconds,
// much as a DNS cache would.
func (c *container) setHosts(t *testing.T, addresses map[string]string) {
	t.Helper()
	text := "127.0.0.1 localhost\n"
	for name, address := range addresses {
		text += address + " " + name + "\n"
	}
	path := filepath.Join(c.root, "etc/hosts")
	check(t, os.WriteFile(path+".new", []byte(text), 0o644))
	check(t, os.Rename(path+".new", path))
}

func (c *container) running() bool {
	select {
	case <-c.exited:
		return false
	default:
		return true
	}
}

// stop signals the process and waits for it. Its address then no longer answers.
func (c *container) stop(signal os.Signal) {
	_ = c.process.Signal(signal) // it may have exited
	<-c.exited
}

// newVolume returns an empty volume.
func newVolume(t *testing.T, uid, gid int, mode os.FileMode) string {
	t.Helper()
	dir, err := os.MkdirTemp(scratch, "volume")
	check(t, err)
	check(t, os.Chown(dir, uid, gid))
	check(t, os.Chmod(dir, mode))
	return dir
}
