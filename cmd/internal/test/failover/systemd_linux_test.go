//go:build processes

package failover

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// unit runs the command and environment of warren.service, and takes systemd's place at the
// notification socket.
type unit struct {
	t      *testing.T
	dir    string
	addr   addresses
	socket *net.UnixConn
}

func newUnit(t *testing.T, abstract bool) *unit {
	u := &unit{t: t, dir: t.TempDir(), addr: freshAddresses(t)}
	name := filepath.Join(u.dir, "n")
	if abstract {
		name = "@" + name
	}
	var err error
	if u.socket, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = u.socket.Close() })
	return u
}

// start starts the service with the given lines in its settings file.
func (u *unit) start(settings string) *exec.Cmd {
	u.t.Helper()
	file, a := filepath.Join(u.dir, "warren.toml"), u.addr
	settings += fmt.Sprintf("\nnative-addr = %q\namqp-addr = %q\nhttp-addr = %q\nraft-addr = %q\ngossip-addr = %q\n"+
		"min-disk-free = '0'\nsegment-size = '1MiB'\n", a.native, a.amqp, a.http, a.raft, a.gossip)
	proctest.Must(u.t, os.WriteFile(file, []byte(settings), 0o600))
	ctx, cancel := context.WithTimeout(u.t.Context(), 2*minTimeout)
	cmd := exec.CommandContext(ctx, warren)
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = u.dir, u.t.Output(), childAttributes()
	for _, path := range []string{"systemd/warren.service", "deb/warren.env"} {
		text, err := os.ReadFile("../../../../deploy/" + path)
		proctest.Must(u.t, err)
		for _, line := range strings.Split(strings.ReplaceAll(string(text), "/etc/warren/warren.toml", file), "\n") {
			switch key, value, _ := strings.Cut(line, "="); {
			case key == "ExecStart":
				cmd.Args = strings.Fields(value)
			case key == "Environment":
				cmd.Env = append(cmd.Env, strings.ReplaceAll(value, "/var/lib", u.dir))
			case strings.HasPrefix(key, "WARREN_"):
				cmd.Env = append(cmd.Env, line)
			case key == "StateDirectory":
				cmd.Env = append(cmd.Env, "STATE_DIRECTORY="+filepath.Join(u.dir, value))
			case line == "Type=notify":
				cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+u.socket.LocalAddr().String())
			}
		}
	}
	proctest.Must(u.t, cmd.Start())
	u.t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	return cmd
}

// await returns all notifications up to the first that contains text.
func (u *unit) await(text string) (received string) {
	u.t.Helper()
	_ = u.socket.SetReadDeadline(time.Now().Add(minTimeout))
	for buffer := make([]byte, 4096); !strings.Contains(received, text); {
		n, err := u.socket.Read(buffer)
		if err != nil {
			u.t.Fatalf("no %s: %v; received:\n%s", text, err, received)
		}
		received += string(buffer[:n])
	}
	return received
}

func (u *unit) stop(cmd *exec.Cmd) {
	u.t.Helper()
	_ = cmd.Process.Signal(syscall.SIGTERM)
	u.await("STOPPING=1")
	if err := cmd.Wait(); err != nil {
		u.t.Errorf("the node exited with %v", err)
	}
}

// expectStatus sends a request without a login.
func (u *unit) expectStatus(method, path string, want int) {
	u.t.Helper()
	if status, _, err := proctest.Request(httpClient, method, "http://"+u.addr.http+path, ""); status != want {
		u.t.Errorf("%s %s: got status %d (%v), want %d", method, path, status, err, want)
	}
}

func TestServiceFollowsItsSettingsFile(t *testing.T) {
	overlap(t)
	u := newUnit(t, false)
	node := u.start("")
	u.await("READY=1")
	u.expectStatus("GET", "/healthz/ready", http.StatusOK)
	u.expectStatus("DELETE", "/v1/cluster/members/other", http.StatusUnauthorized)
	u.stop(node)

	state, disk := filepath.Join(u.dir, "warren"), filepath.Join(u.dir, "disk")
	settings := fmt.Sprintf("data-dir = %q\nanonymous = 'loopback'", disk)
	node = u.start(settings)
	if err := node.Wait(); node.ProcessState.ExitCode() != 78 {
		t.Errorf("with the data in the state directory: got %v, want status 78", err)
	}
	proctest.Must(t, os.Rename(state, disk))
	node = u.start(settings)
	u.await("READY=1")
	u.expectStatus("DELETE", "/v1/cluster/members/other", http.StatusConflict) // permitted, but no such member
	if _, err := os.Stat(state); err == nil {
		t.Error("the node has used the state directory")
	}
	u.stop(node)
}

func TestServiceStartsBeforeItsPeers(t *testing.T) {
	overlap(t)
	first, second := newUnit(t, true), newUnit(t, true)
	settings := fmt.Sprintf("bootstrap-expect = 2\njoin = [%q, %q]", first.addr.gossip, second.addr.gossip)
	node := first.start(settings)
	if got := first.await("READY=1"); !strings.Contains(got, "STATUS=not ready: no leader") || !strings.Contains(got, "EXTEND_TIMEOUT_USEC=") {
		t.Errorf("got notifications:\n%s", got)
	}
	first.expectStatus("GET", "/healthz/ready", http.StatusServiceUnavailable)
	second.start(settings)
	second.await("READY=1")
	first.await("STATUS=ready")
	first.stop(node)
}
