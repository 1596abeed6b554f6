//go:build clients

package mqtt

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// patience limits each case.
const patience = 90 * time.Second

// certificateUser has a client certificate and no password.
const certificateUser = "device"

func TestClients(t *testing.T) {
	shared := startCluster(t)
	run := func(name string, body func(cluster)) {
		t.Run(name, func(t *testing.T) { body(shared.within(t)) })
	}
	run("paho3_session", cluster.paho3Session)
	run("paho5_properties", cluster.paho5Properties)
	run("paho5_shared", cluster.paho5Shared)
	run("paho5_will", cluster.paho5Will)
	run("mosquitto_versions", cluster.mosquittoVersions)
	run("mosquitto_logins", cluster.mosquittoLogins)
	run("mosquitto_health_check", cluster.mosquittoHealthCheck) // before a bridge retains its state in $SYS
	run("mosquitto_bridge", cluster.mosquittoBridge)
	run("mosquitto_line_feed_bridge", cluster.lineFeedForBridge)
	run("mosquitto_line_feed_subscriber", cluster.lineFeedForSubscriber)
	run("mosquitto_sequences", cluster.mosquittoSequences)
	run("browser", cluster.browser)
	run("paho5_leader_kill", cluster.paho5LeaderKill) // leaves two nodes
}

// cluster is three nodes with both MQTT ports, as one case sees them.
type cluster struct {
	*testing.T
	ctx           context.Context
	nodes         proctest.Cluster
	plain, secure []string // each node's MQTT addresses
	admin         *client.Connection
	authority     *pki.Authority
	origin        string // of the site whose pages may connect
}

func (c cluster) within(t *testing.T) cluster {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	c.T, c.ctx = t, ctx
	return c
}

func startCluster(t *testing.T) cluster {
	c := cluster{origin: serveSite(t)}.within(t)
	c.nodes = proctest.New(t, proctest.Binary(t), 3, "--client-tls=allow", "--websocket-origins", c.origin)
	c.check(c.nodes.EnableMQTT())
	c.check(c.nodes.EnableTLS())
	c.plain = c.nodes.MQTT()
	var err error
	c.secure, err = loopback.Addresses(3)
	c.check(err)
	for i, p := range c.nodes.Processes() {
		p.Args = append(p.Args, "--mqtts-addr", c.secure[i])
	}
	c.check(c.nodes.Form(c.ctx))
	for _, address := range c.plain { // a new cluster first has to raise its feature level
		c.awaitBroker(address)
	}

	c.authority, err = pki.Open(filepath.Join(c.nodes.Dir(), "tls"))
	c.check(err)
	c.check(c.authority.IssueClient(certificateUser))
	c.admin, err = client.Dial(c.ctx, c.nodes.Servers(), c.nodes.Access().AsDefaultUser().Options()...)
	c.check(err)
	t.Cleanup(func() { _ = c.admin.Close(c.ctx) })
	c.check(c.admin.PutUser(c.ctx, client.User{Name: certificateUser}))
	c.check(c.admin.PutPermission(c.ctx, client.Permission{User: certificateUser, Configure: ".*", Write: ".*", Read: ".*"}))
	return c
}

func (c cluster) leader() int {
	status, err := c.nodes.AwaitHealthy(c.ctx, c.admin)
	c.check(err)
	return slices.IndexFunc(c.nodes.Processes(), func(p *localcluster.Process) bool { return p.Name == status.Leader })
}

func (c cluster) check(err error) {
	c.Helper()
	proctest.Must(c.T, err)
}

// equal compares the printed forms of two values.
func (c cluster) equal(got, want any) {
	c.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		c.Fatalf("got %.300q, want %.300q", g, w)
	}
}

// take receives from a channel before the case's time is up.
func take[T any](c cluster, from <-chan T) (v T) {
	c.Helper()
	select {
	case v = <-from:
	case <-c.ctx.Done():
		c.Fatalf("still waiting after %v", patience)
	}
	return v
}
