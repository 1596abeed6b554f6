//go:build processes

package failover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
	"github.com/warrenmq/warren/fsm"
)

// startReleasedOnHosts starts the released binary on three hosts, whose clients are on a fourth.
func startReleasedOnHosts(t *testing.T) *upgrade {
	if *released == "" {
		t.Skip("needs -released; .ci/upgrade builds that binary from git and runs this test")
	}
	overlap(t)
	hosts, err := network.Open(3, false)
	proctest.Must(t, err)
	t.Cleanup(func() { proctest.Must(t, hosts.Close()) })
	if strings.HasPrefix(hosts.Reach(0).Raft, "127.") {
		t.Fatal("this test needs root and iproute2, for network namespaces")
	}
	c := newCluster(t, 3)
	join := []string{hosts.Reach(0).Gossip, hosts.Reach(1).Gossip, hosts.Reach(2).Gossip}
	for i, n := range c.nodes {
		a := hosts.Reach(i)
		n.binary, n.join, n.host = *released, join, host{hosts, i}
		n.addr = addresses{native: a.Native, amqp: a.AMQP, http: a.HTTP, raft: a.Raft, gossip: a.Gossip}
	}
	c.Start(c.nodes...)
	c.Ready()
	c.awaitLevel(uint16(*releasedLevel))
	c.declareFanout()
	return &upgrade{cluster: c, flags: c.nodes[0].args, load: c.startLoad("all", "", 2, 200, 2), counter: c.startCounter("live")}
}

// files returns the size and time of everything in a stopped node's data directory.
func (n *node) files() map[string]string {
	files := map[string]string{}
	proctest.Must(n.t, filepath.Walk(n.dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil {
			files[name] = fmt.Sprint(info.Size(), info.ModTime())
		}
		return err
	}))
	return files
}

// refusedStart restarts a node on the binary under test, and checks that it exits without a change to
// its data. It returns the node's output.
func (u *upgrade) refusedStart(n *node, flags ...string) string {
	u.t.Helper()
	n.Stop()
	before := n.files()
	earlier, err := os.ReadFile(n.process.Log())
	u.check(err)
	n.binary, n.args = warren, slices.Concat(u.flags, flags)
	n.Start()
	if status, err := n.process.Await(minTimeout); status != 78 || err != nil {
		u.t.Fatalf("got the exit status %d and the error %v, want 78", status, err)
	}
	n.Kill()
	if after := n.files(); !maps.Equal(before, after) {
		u.t.Errorf("the refused start changed the data:\nbefore: %v\nafter: %v", before, after)
	}
	log, err := os.ReadFile(n.process.Log())
	u.check(err)
	return string(log[len(earlier):])
}

// roll restarts each node on the binary under test. While a node is stopped, the other two must confirm
// messages, so they have a majority whatever their releases and modes.
func (u *upgrade) roll(l *load, flags ...string) {
	u.t.Helper()
	for _, n := range u.nodes {
		n.Stop()
		l.AwaitConfirms(50, minTimeout)
		n.binary, n.args = warren, slices.Concat(u.flags, flags)
		n.Start()
		n.Ready()
		l.AwaitConfirms(50, minTimeout)
	}
}

// expectClusterTLS checks that all members run in a mode.
func (c *cluster) expectClusterTLS(mode string) {
	c.t.Helper()
	for _, m := range c.AwaitConverged().Members {
		if m.ClusterTLS != mode {
			c.t.Errorf("%s has the mode %q, want %q", m.ID, m.ClusterTLS, mode)
		}
	}
}

// A cluster in plain text, whose clients on another host have no login, follows the changelog.
func TestUpgradeAdoptsASecretAndALogin(t *testing.T) {
	u := startReleasedOnHosts(t)
	advice := u.refusedStart(u.nodes[0])
	for _, want := range []string{"--cluster-secret-file", "--cluster-tls accept", "--cluster-tls off"} {
		if !strings.Contains(advice, want) {
			t.Errorf("the refusal lacks %q:\n%s", want, advice)
		}
	}
	u.restart(u.nodes[0], *released)

	// The secret comes from the command in the refusal.
	dir := t.TempDir()
	generate := exec.Command("sh", "-c", regexp.MustCompile(`.*/dev/urandom.*`).FindString(advice))
	generate.Dir = dir
	u.check(generate.Run())
	u.check(os.WriteFile(filepath.Join(dir, "admin.password"), []byte(adminPassword+"\n"), 0o600))
	login := []string{"--default-user", adminUser, "--default-password-file", filepath.Join(dir, "admin.password")}
	secured := append([]string{"--cluster-secret-file", filepath.Join(dir, "cluster.secret")}, login...)

	u.roll(u.load, slices.Concat(secured, []string{"--cluster-tls", "accept", "--anonymous", "any"})...)

	// The clients with the login start before those without it stop.
	anonymous := u.cluster
	u.cluster = u.As(localcluster.Access{User: adminUser, Password: adminPassword})
	for _, n := range u.nodes {
		n.login = url.UserPassword(adminUser, adminPassword)
	}
	u.awaitLevel(fsm.MaxFeatureLevel())
	u.declareRoute("with-login")
	withLogin := u.startLoad("with-login", "", 2, 200, 1)
	withLogin.AwaitConfirms(50, minTimeout)
	withoutLogin := u.load.Stop()
	u.counter.Expect(withoutLogin, minTimeout)
	u.counter.Stop()

	u.roll(withLogin, slices.Concat(secured, []string{"--cluster-tls", "prefer", "--anonymous", "any"})...)
	u.roll(withLogin, secured...)

	if advice := u.refusedStart(u.nodes[0], login...); !strings.Contains(advice, "last ran with credentials") {
		t.Errorf("a start without the secret gave:\n%s", advice)
	}
	u.nodes[0].args = slices.Concat(u.flags, secured)
	u.nodes[0].Start()
	u.Ready()

	published := withLogin.Stop()
	u.expectClusterTLS("require")
	for _, n := range u.nodes {
		ctx, cancel := context.WithTimeout(t.Context(), minTimeout)
		conn, err := client.Dial(ctx, []string{n.addr.native}, anonymous.options()...)
		if err == nil {
			err = conn.Close(ctx)
		}
		cancel()
		if !errors.Is(err, client.ErrAccessRefused) {
			t.Errorf("a client without a login got %v from %s, want a refusal", err, n.id)
		}
	}
	u.ExpectKept("kept", withoutLogin)
	u.ExpectKept("with-login", published)
	t.Logf("%d messages without a login and %d with one, none lost", len(withoutLogin), len(published))
}

// A cluster may also stay in plain text.
func TestUpgradeWithClusterTLSOff(t *testing.T) {
	u := startReleasedOnHosts(t)
	u.roll(u.load, "--cluster-tls", "off", "--anonymous", "any")
	published := u.load.Stop()
	u.counter.Expect(published, minTimeout)
	u.ExpectKept("kept", published)
}
