//go:build unix

package cli

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// localRun is a process of warren cluster local.
type localRun struct {
	process
	lines               *bufio.Scanner
	pids                map[string]int
	mqtt, stomp, stream string // the addresses of n3
}

// startLocal starts a cluster in dir on free ports, and waits until it is ready.
func startLocal(t *testing.T, dir string, allProtocols bool) *localRun {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	for {
		r := &localRun{process: process{t: t}, pids: map[string]int{}}
		// The ports stay outside the ephemeral range.
		r.cmd = exec.Command(exe, "cluster", "local", "--data-dir", dir, "--restart-delay", "100ms",
			"--port-offset", strconv.Itoa(500+rand.IntN(3200)), fmt.Sprint("--mqtt=", allProtocols), fmt.Sprint("--stomp=", allProtocols),
			fmt.Sprint("--stream=", allProtocols), "--websocket-origins=http://localhost:8000,http://localhost:8001")
		r.cmd.Env = append(os.Environ(), asProgram+"=1", "WARREN_BIND=invalid:1", "WARREN_CONFIG=missing.toml")
		out, err := r.cmd.StdoutPipe()
		must(t, err)
		r.cmd.Stderr, r.lines = r.cmd.Stdout, bufio.NewScanner(out)
		must(t, r.cmd.Start())
		t.Cleanup(func() { _ = r.cmd.Process.Signal(syscall.SIGTERM); _ = r.cmd.Wait() })
		if r.await(`Starting|--port-offset`)[0] != "Starting" {
			continue // another test has one of the ports
		}
		for range 3 {
			row := r.await(`^(n\d) +(\d+) +(\S+) +\S+ +(\S+)`)
			r.pids[row[1]], _ = strconv.Atoi(row[2])
			r.http = row[4]
		}
		if allProtocols {
			r.mqtt = r.await(`mqtt://(\S+)$`)[1]
			r.stomp = r.await(`stomp://(\S+)$`)[1]
			r.stream = r.await(`rabbitmq-stream://(\S+)$`)[1]
		}
		r.native = r.await(`WARREN_SERVERS=(\S+)`)[1]
		return r
	}
}

// await reads output until a line matches, and returns the submatches.
func (r *localRun) await(pattern string) []string {
	r.t.Helper()
	var skipped []string
	for r.lines.Scan() {
		if found := regexp.MustCompile(pattern).FindStringSubmatch(r.lines.Text()); found != nil {
			return found
		}
		skipped = append(skipped, r.lines.Text())
	}
	r.t.Fatalf("the output ended without %q:\n%s", pattern, strings.Join(skipped, "\n"))
	return nil
}

func TestLocalClusterRestartsNodesAndKeepsMessages(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: it starts a cluster of three processes twice")
	}
	dir := t.TempDir()
	r := startLocal(t, dir, false)
	warren(t, "", "declare", "queue", "q", "--durable", "--servers", r.native, "--timeout", "1m")
	warren(t, "", "publish", "", "q", "--body", "kept", "--servers", r.native, "--timeout", "1m")
	if _, failure, status := try("", "cluster", "local", "--data-dir", dir); status != 1 ||
		!strings.Contains(failure, "another process uses the directory") {
		t.Errorf("a second cluster in the directory: status %d: %s", status, failure)
	}

	if status := warren(t, "", "cluster", "status", "--json", "--servers", r.native); strings.Count(status, `"require"`) != 3 {
		t.Errorf("the nodes do not all require a secret:\n%s", status)
	}

	leader := r.await(`(n\d) is the leader`)[1]
	must(t, syscall.Kill(r.pids[leader], syscall.SIGKILL))
	r.await(leader + ` exited \(signal: killed\)`)
	r.pids[leader], _ = strconv.Atoi(r.await(leader + ` restarted with PID (\d+)`)[1])
	if status := r.stop(); status != 0 {
		t.Errorf("exit status %d", status)
	}
	for name, pid := range r.pids {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("%s is still running", name)
		}
	}

	r = startLocal(t, dir, true)
	c, err := net.Dial("tcp", r.mqtt)
	must(t, err)
	defer c.Close()
	proctest.DialStream(t, r.stream)
	for origin, want := range map[string]int{"http://localhost:8000": 101, "http://localhost:9000": 403} {
		request, err := http.NewRequest(http.MethodGet, "http://"+r.stomp, nil)
		must(t, err)
		request.Header = http.Header{"Origin": {origin}, "Connection": {"upgrade"}, "Upgrade": {"websocket"},
			"Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="}}
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		must(t, response.Body.Close())
		if response.StatusCode != want {
			t.Errorf("a page of %s got %s, want %d", origin, response.Status, want)
		}
	}
	if got := warren(t, "", "get", "q", "--servers", r.native, "--timeout", "1m"); got != "kept" {
		t.Errorf("after a second start, the queue holds %q", got)
	}
}

func TestLocalClusterLimitsTheOffsetWithSTOMP(t *testing.T) {
	_, failure, status := try("", "cluster", "local", "--data-dir", t.TempDir(), "--stomp", "--port-offset", "3723")
	if status != 2 || !strings.Contains(failure, "from 0 to 3722") {
		t.Errorf("status %d: %s", status, failure)
	}
}

func TestLocalClusterNamesBusyPorts(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer busy.Close()
	offset := fmt.Sprint(busy.Addr().(*net.TCPAddr).Port - 15872) // the HTTP port of n3
	_, failure, status := try("", "cluster", "local", "--data-dir", t.TempDir(), "--port-offset", offset)
	if status != 1 || !strings.Contains(failure, busy.Addr().String()) || !strings.Contains(failure, "--port-offset") {
		t.Errorf("status %d: %s", status, failure)
	}
}
