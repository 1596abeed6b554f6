//go:build processes

package failover

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// declareRoute declares a queue and a fanout exchange for it, with the same name.
func (c *cluster) declareRoute(name string) {
	c.t.Helper()
	c.Declare(name)
	ch := c.Channel()
	c.check(ch.DeclareExchange(c.t.Context(), client.Exchange{Name: name, Kind: "fanout", Durable: true}))
	c.check(ch.Bind(c.t.Context(), name, name, "", nil))
}

// pass restarts one node at a time on the binary under test, as docs/secure/tls-nodes.md describes. After
// each restart, every load must receive more confirms.
func (u *upgrade) pass(a authority, loads []*load, flags ...string) {
	u.t.Helper()
	for _, n := range u.nodes {
		n.Stop()
		a.Install(n)
		n.binary, n.args = warren, slices.Concat(u.flags, flags)
		n.Start()
		n.wait(minTimeout, "warren health", func() error {
			_, err := command(warren, "", "health", "--http", n.addr.http)
			return err
		})
		for _, l := range loads {
			l.AwaitConfirms(20, minTimeout)
		}
	}
}

// awaitClusterTLS waits until `cluster status --json` shows a mode for all three members.
func (s shell) awaitClusterTLS(mode string) {
	s.t.Helper()
	await(s.t, minTimeout, "cluster_tls "+mode, func() error {
		out, err := s.Try("", "cluster", "status", "--json")
		if err != nil {
			return err
		}
		var status native.ClusterStatus
		err = json.Unmarshal([]byte(out), &status)
		differs := func(m native.MemberStatus) bool { return m.ClusterTLS != mode }
		if err != nil || len(status.Members) != 3 || slices.ContainsFunc(status.Members, differs) {
			return fmt.Errorf("error %v, output:\n%s", err, out)
		}
		return nil
	})
}

// A released cluster with a password reaches TLS everywhere and refuses anonymous clients, while
// native and AMQP publishers keep receiving confirms.
func TestFirstReleaseAdoptsTLSAndUsers(t *testing.T) {
	u := startReleased(t, adminFlags...)
	a := newAuthority(t)
	tlsFlags := []string{"--tls-ca", a.path("ca.pem")}
	for _, name := range []string{"plain-amqp", "tls-amqp", "tls-native"} {
		u.declareRoute(name)
	}
	admin := u.As(localcluster.Access{User: adminUser, Password: adminPassword})
	plainAMQP := admin.startAMQPLoad("plain-amqp", 0, 200)
	releasedCLI := u.Shell(*released)

	for _, mode := range []string{"accept", "prefer", "require"} {
		u.pass(a, []*load{u.load, plainAMQP}, "--cluster-tls", mode, "--client-tls", "allow", "--anonymous", "any")
		u.Shell(warren).awaitClusterTLS(mode)
		releasedCLI.RoundTrip("filler", mode)
	}

	// With --anonymous any, creating users does not lock out the clients without a login.
	u.awaitLevel(fsm.MaxFeatureLevel())
	admin.Shell(warren, tlsFlags...).CreateUsers()
	releasedCLI.RoundTrip("filler", "users")
	releasedCLI.Run("list", "queues")
	u.awaitStatus(*released, "leads in term")
	u.load.AwaitConfirms(20, minTimeout)

	// The clients with TLS start before those without it stop.
	secure := u.As(localcluster.Access{TLS: a.Trust(), User: appUser, Password: appPassword})
	tlsNative, tlsAMQP := secure.startLoad("tls-native", "", 2, 200, 1), secure.startAMQPLoad("tls-amqp", 0, 200)
	tlsNative.AwaitConfirms(20, minTimeout)
	tlsAMQP.AwaitConfirms(20, minTimeout)
	u.counter.Expect(u.load.Stop(), minTimeout)
	u.counter.Stop()
	plainAMQP.Stop()

	u.pass(a, []*load{tlsNative, tlsAMQP})
	secure.Shell(warren, tlsFlags...).awaitClusterTLS("require")
	_, err := releasedCLI.Try("", "list", "queues")
	expectRefusal(t, "the released command line", err, "requires TLS")
	_, err = u.Shell(warren, tlsFlags...).Try("", "list", "queues")
	expectRefusal(t, "an anonymous client", err, "needs a login")
	for _, n := range u.nodes {
		if conn, err := admin.openAMQP(n, amqp.Config{}); err == nil {
			conn.Close()
			t.Errorf("%s accepted AMQP without TLS", n.id)
		}
		n.AwaitLog("protocol=amqp", "requires tls") // amqp091-go does not report the reason
	}

	for queue, l := range map[string]*load{"plain-amqp": plainAMQP, "tls-amqp": tlsAMQP} {
		published := l.Stop()
		counter := secure.startAMQPCounter(queue)
		counter.Expect(published, minTimeout)
		counter.Stop()
	}
	secure.ExpectKept("tls-native", tlsNative.Stop())
	u.cluster = secure
	u.verify()
}
