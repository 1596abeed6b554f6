//go:build deploy && linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

const engineSocket = "/run/podman.sock"

// engineSettings need neither systemd nor the right to raise limits.
const engineSettings = `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
`

const storageSettings = `[storage]
driver = "vfs"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
`

// isolateEngine gives Podman its settings, and empty directories for all of its state.
func isolateEngine() error {
	for _, dir := range []string{"/run", "/var/lib/containers", "/dev/shm"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", dir, err)
		}
	}
	for variable, text := range map[string]string{"CONTAINERS_CONF": engineSettings, "CONTAINERS_STORAGE_CONF": storageSettings} {
		path := filepath.Join(scratch, variable)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return err
		}
		os.Setenv(variable, path)
	}
	return os.Unsetenv("CONTAINER_HOST") // it would select another engine
}

// engineCgroup names the parent of the containers' cgroups after the scratch directory.
func engineCgroup(scratch string) string { return "/" + filepath.Base(scratch) }

// removeCgroup removes a cgroup without processes from every hierarchy.
func removeCgroup(name string) error {
	_, err := output(exec.Command("find", "/sys/fs/cgroup", "-ignore_readdir_race", "-maxdepth", "2", "-name", filepath.Base(name),
		"-prune", "-exec", "find", "{}", "-type", "d", "-delete", ";"))
	return err
}

var engineStart sync.Mutex

// startEngine starts Podman's Docker API. It skips the test if this machine cannot run a container
// with a network and a published port. That probe uses no file of Warren's, so it cannot hide a fault.
func startEngine(t *testing.T) {
	engineStart.Lock()
	defer engineStart.Unlock()
	if _, err := os.Stat(engineSocket); err == nil {
		return
	}
	root := t.TempDir()
	run(t, "cp", "/sbin/ldconfig", root) // statically linked
	run(t, "podman", "--version")
	_, err := output(exec.Command("podman", "network", "create", "probe"))
	if err == nil {
		_, err = output(exec.Command("podman", "run", "--rm", "--cgroup-parent", engineCgroup(scratch), "--network", "probe",
			"--publish", "127.0.0.1:24000:1", "--rootfs", root, "/ldconfig", "--version"))
	}
	if err != nil && os.Getenv("REQUIRE_CONTAINERS") == "" {
		t.Skipf("NOT TESTED: the image and the Compose cluster, because this machine cannot run a container\n%v", err)
	}
	check(t, err)
	check(t, startDaemon("podman", "system", "service", "--time=0", "unix://"+engineSocket))
	eventually(t, func() error {
		_, err := os.Stat(engineSocket)
		return err
	})
}

// buildImage builds a Dockerfile's final stage. A directory replaces the first stage, whose base
// image would need a registry. It checks that the image has the licence texts.
func buildImage(t *testing.T, directory, tag string) {
	stage := t.TempDir()
	run(t, "install", "-d", stage+"/data")
	run(t, "install", os.Getenv("WARREN_BINARY"), stage+"/warren")
	run(t, "install", "-D", "-m", "0644", os.DevNull, stage+"/etc/ssl/certs/ca-certificates.crt")
	dockerfile := repository + "/deploy/" + directory + "/Dockerfile"
	// This line of the first stage runs here, and writes to that directory.
	collect := run(t, "sed", "-n", `s|^RUN \(deploy/licenses\) >|\1 >"$1"|p`, dockerfile)
	run(t, "sh", "-ec", `cd "$0"; `+collect, repository, stage)
	run(t, "podman", "build", "--pull=never", "--format=docker", "--layers=false", "--build-context", "build="+stage,
		"--isolation=chroot", "--build-arg", "BASE="+baseImage, "--file", dockerfile, "--tag", tag, repository)

	root := strings.TrimSpace(run(t, "podman", "image", "mount", tag))
	defer run(t, "podman", "image", "unmount", tag)
	run(t, "grep", "-q", "^======== github.com/hashicorp/raft@v", root+"/usr/share/warren/THIRD-PARTY-LICENSES.txt")
}
