package failover

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	// stopTimeout is longer than the node's own timeout for a graceful shutdown.
	stopTimeout = 30 * time.Second
	// minTimeout is the shortest timeout without -long, so that a busy machine does not fail a
	// test.
	minTimeout = time.Minute
)

// node is a warren process together with the name, data directory and log file that persist across
// its restarts. Only the test's goroutine may use it.
type node struct {
	t    *testing.T
	id   string
	dir  string
	args []string // in addition to the flags that Start sets
	addr addresses
	join []string // gossip addresses

	binary string      // "" means the binary under test
	listen *addresses  // if set, the node listens here and advertises addr
	tlsDir string      // value of --tls-dir, if any
	mqtt   string      // value of --mqtt-addr, if any
	https  *tls.Config // if set, the test's HTTP requests use TLS

	login *url.Userinfo // if set, the test's HTTP requests log in
	host  host

	process localcluster.Process
}

// host is a node's place on a network of namespaces. The zero value is the test's own host.
type host struct {
	network network.Network
	index   int
}

// dial connects to an address from the host of the network's clients.
func (h host) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	if h.network == nil {
		return new(net.Dialer).DialContext(ctx, kind, address)
	}
	return h.network.Dial(ctx, kind, address)
}

func newNode(t *testing.T, id string, args []string) *node {
	dir := t.TempDir()
	return &node{t: t, id: id, dir: filepath.Join(dir, id), args: args, process: localcluster.Process{Name: id, Dir: dir}}
}

// addresses holds a node's addresses. The node uses amqps only if it has a certificate.
type addresses struct{ native, amqp, amqps, http, raft, gossip string }

func freshAddresses(t *testing.T) addresses {
	t.Helper()
	a, err := loopback.Addresses(6)
	proctest.Must(t, err)
	return addresses{a[0], a[1], a[2], a[3], a[4], a[5]}
}

// Start starts the process without waiting for it; see Ready.
func (n *node) Start() {
	n.t.Helper()
	a := *cmp.Or(n.listen, &n.addr)
	args := append([]string{"serve", "--node-id", n.id, "--data-dir", n.dir, "--native-addr", a.native, "--amqp-addr", a.amqp,
		"--http-addr", a.http, "--raft-addr", a.raft, "--gossip-addr", a.gossip}, n.args...)
	if n.listen != nil {
		args = append(args, "--advertise-native", n.addr.native, "--advertise-amqp", n.addr.amqp,
			"--advertise-http", n.addr.http, "--advertise-raft", n.addr.raft, "--advertise-gossip", n.addr.gossip)
	}
	if n.tlsDir != "" {
		args = append(args, "--tls-dir", n.tlsDir, "--amqps-addr", a.amqps)
	}
	if n.mqtt != "" {
		args = append(args, "--mqtt-addr", n.mqtt)
	}
	if len(n.join) > 0 {
		args = append(args, "--join", strings.Join(n.join, ","))
	}
	path, err := filepath.Abs(cmp.Or(n.binary, warren))
	proctest.Must(n.t, err)
	if n.host.network != nil {
		path, args = n.host.network.Command(n.host.index, path, args)
	}
	n.process.Path, n.process.Args = path, args
	proctest.Must(n.t, n.process.Start())
}

// Running reports whether the test has started the process and not killed or stopped it since.
func (n *node) Running() bool { return n.process.Running() }

// Kill terminates the process with SIGKILL, unless it has exited.
func (n *node) Kill() { _ = n.process.Kill() }

// Stop sends SIGTERM and expects the process to exit successfully.
func (n *node) Stop() {
	n.t.Helper()
	n.signal(syscall.SIGTERM)
	select {
	case <-n.process.Done():
		if !n.process.State().Success() {
			n.t.Errorf("%s exited with %v", n.id, n.process.State())
		}
	case <-time.After(stopTimeout):
		n.t.Errorf("%s did not exit within %v", n.id, stopTimeout)
		n.signal(syscall.SIGQUIT) // dumps the goroutine stacks into the log
		<-n.process.Done()
	}
	n.Kill() // records that the node is not running
}

// Pause suspends the process until Resume is called.
func (n *node) Pause()  { n.signal(localcluster.PauseSignal) }
func (n *node) Resume() { n.signal(localcluster.ResumeSignal) }

func (n *node) signal(s os.Signal) {
	n.t.Helper()
	proctest.Must(n.t, n.process.Signal(s))
}

// Ready waits until the node's readiness check passes: it knows a leader and has caught up.
func (n *node) Ready() {
	n.t.Helper()
	n.wait(20*time.Second, "readiness", func() error {
		_, err := n.get("/healthz/ready")
		return err
	})
}

// Status returns the node's response to GET /v1/cluster.
func (n *node) Status() (s native.ClusterStatus, err error) {
	body, err := n.get("/v1/cluster")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(body, &s)
}

// Metric returns the value of an unlabelled metric from /metrics.
func (n *node) Metric(name string) float64 {
	n.t.Helper()
	var v float64
	n.wait(10*time.Second, name, func() (err error) {
		v, err = n.metric(name)
		return err
	})
	return v
}

func (n *node) metric(name string) (float64, error) {
	body, err := n.get("/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(body)) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(rest), 64)
		}
	}
	return 0, fmt.Errorf("%s has no metric %s", n.id, name)
}

// RSS returns the process's resident memory in bytes.
func (n *node) RSS() int64 { return n.usage().Resident }

func (n *node) usage() usage.Usage {
	n.t.Helper()
	used, err := usage.Of([]int{n.process.PID()})
	proctest.Must(n.t, err)
	return used
}

// Wipe moves the data directory aside, so that the node starts empty.
func (n *node) Wipe() {
	n.t.Helper()
	proctest.Must(n.t, os.Rename(n.dir, n.dir+".before"))
}

// bytesUnder returns the total size of the files in a subdirectory of the data directory.
func (n *node) bytesUnder(subdir string) (total int64) {
	_ = filepath.Walk(filepath.Join(n.dir, subdir), func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			total += info.Size()
		}
		return nil // the node may delete files during the walk
	})
	return total
}

var httpClient = &http.Client{Timeout: minTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

func (n *node) get(path string) ([]byte, error) { return n.getAs(n.login, path) }

// getAs sends a GET request with a login, or without one if user is nil.
func (n *node) getAs(user *url.Userinfo, path string) ([]byte, error) {
	web, base := *httpClient, url.URL{Scheme: "http", User: user, Host: n.addr.http}
	if n.https != nil {
		base.Scheme = "https"
	}
	web.Transport = &http.Transport{DisableKeepAlives: true, TLSClientConfig: n.https, DialContext: n.host.dial}
	_, body, err := proctest.Request(&web, http.MethodGet, base.String()+path, "")
	return body, err
}

// wait is like await, but fails the test immediately if the node exits.
func (n *node) wait(timeout time.Duration, what string, ok func() error) {
	n.t.Helper()
	await(n.t, timeout, what+" on "+n.id, func() error {
		if !n.Running() || n.process.Ended() {
			n.t.Fatalf("while the test waited for %s: %v", what, n.process.ExitError())
		}
		return ok()
	})
}

// await polls ok until it returns nil. On timeout it fails the test with the last error.
func await(t *testing.T, timeout time.Duration, what string, ok func() error) {
	t.Helper()
	if !*long {
		timeout = max(timeout, minTimeout)
	}
	poller := proctest.Poller{Timeout: timeout, Interval: 10 * time.Millisecond}
	if err := poller.Try(ok); err != nil {
		t.Fatalf("timed out after %v waiting for %s: %v", timeout, what, err)
	}
}

// sleep waits for d. It is for behaviour that depends on time alone; otherwise use await.
func sleep(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
		t.FailNow()
	}
}

// Logged reports whether one line of the node's log contains all the words, which must be in lower
// case.
func (n *node) Logged(words ...string) bool {
	n.t.Helper()
	log, err := os.ReadFile(n.process.Log())
	proctest.Must(n.t, err)
lines:
	for line := range strings.Lines(string(log)) {
		for _, word := range words {
			if !strings.Contains(strings.ToLower(line), word) {
				continue lines
			}
		}
		return true
	}
	return false
}

// AwaitLog waits until Logged reports a line with all the words.
func (n *node) AwaitLog(words ...string) {
	n.t.Helper()
	await(n.t, minTimeout, "a log line of "+n.id, func() error {
		if !n.Logged(words...) {
			return fmt.Errorf("no line has %q", words)
		}
		return nil
	})
}
