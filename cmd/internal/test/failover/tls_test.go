//go:build processes

package failover

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/protocol/native"
)

// Texts that a capture of a cluster with TLS must not contain.
const (
	secretQueue      = "name-of-a-confidential-queue"
	secretAMQPBody   = "confidential body from an AMQP client"
	secretNativeBody = "confidential body from a native client"
)

// amqpRoundTrip publishes a message through a node to an empty queue and fetches it. It repeats
// only the connection attempt, which fails while the node knows no leader.
func (c *cluster) amqpRoundTrip(n *node, user string, sasl ...amqp.Authentication) {
	c.t.Helper()
	var conn *amqp.Connection
	n.wait(minTimeout, "an AMQP connection", func() (err error) {
		conn, err = c.openAMQP(n, amqp.Config{SASL: sasl})
		if refused := new(amqp.Error); errors.As(err, &refused) && refused.Code == amqp.AccessRefused {
			c.t.Fatalf("%s refused %s: %v", n.id, user, err)
		}
		return err
	})
	defer conn.Close()
	ch, err := conn.Channel()
	c.check(err)
	c.check(ch.Confirm(false))
	// The broker accepts only the user-id of the connection's user.
	confirm, err := ch.PublishWithDeferredConfirm("", secretQueue, false, false,
		amqp.Publishing{UserId: user, Body: []byte(secretAMQPBody)})
	c.check(err)
	if !confirm.Wait() {
		c.t.Fatalf("%s did not confirm the message of %s", n.id, user)
	}
	d, ok, err := ch.Get(secretQueue, true)
	if err != nil || !ok || string(d.Body) != secretAMQPBody {
		c.t.Fatalf("get from %s as %s: body %q, error %v", n.id, user, d.Body, err)
	}
}

// nativeRoundTrip publishes a message to an empty queue and fetches it.
func (c *cluster) nativeRoundTrip(ch *client.Channel) {
	c.t.Helper()
	_, err := ch.Publish(c.t.Context(), "", secretQueue, client.Message{Body: []byte(secretNativeBody)})
	c.check(err)
	d, err := ch.Get(c.t.Context(), secretQueue, false)
	if err != nil || d == nil || string(d.Body) != secretNativeBody {
		c.t.Fatalf("get: delivery %+v, error %v", d, err)
	}
	c.check(d.Ack(c.t.Context()))
}

// Every kind of client works with a password and with a certificate, before and after the leader
// is killed.
func TestTLSClientsAcrossALeaderKill(t *testing.T) {
	overlap(t)
	a, c := newAuthority(t), newCluster(t, 3, adminFlags...)
	tlsFlags := c.startWithUsers(&a)
	c.Declare(secretQueue)
	c.declareFanout()
	external := c.As(localcluster.Access{TLS: a.Identity()})
	channels := []*client.Channel{c.Channel(), external.Channel(client.WithExternalAuth())}
	shells := []shell{c.Shell(warren, tlsFlags...), external.Shell(warren, append(tlsFlags,
		"--tls-client-cert", a.path("clients", certificateUser, "cert.pem"),
		"--tls-client-key", a.path("clients", certificateUser, "key.pem"))...)}
	useAllClients := func() {
		t.Helper()
		for _, s := range shells {
			s.RoundTrip(secretQueue, secretNativeBody)
		}
		for _, ch := range channels {
			c.nativeRoundTrip(ch)
		}
		for _, n := range c.running() {
			c.amqpRoundTrip(n, appUser)
			external.amqpRoundTrip(n, certificateUser, &amqp.ExternalAuth{})
		}
	}
	counter, load := c.startCounter("live"), c.startLoad("all", "", 2, 200, 2)
	useAllClients()
	load.AwaitConfirms(100, minTimeout)
	leader := c.Leader()
	leader.Kill()
	useAllClients()
	load.AwaitConfirms(100, minTimeout)
	leader.Start()
	leader.Ready()
	c.amqpRoundTrip(leader, appUser)
	external.amqpRoundTrip(leader, certificateUser, &amqp.ExternalAuth{})

	published := load.Stop()
	counter.Expect(published, minTimeout)
	counter.Stop()
	c.ExpectKept("kept", published)
	c.AwaitConverged()
	_, err := c.As(localcluster.Access{}).Shell(warren, tlsFlags...).Try("", "list", "queues")
	expectRefusal(t, "an anonymous client", err, "needs a login")
}

// readable lists, by port, texts that captureTraffic sends over it. Gossip carries no user data, so
// its texts are field names of memberlist's messages.
var readable = map[port][]string{
	portNative:    {secretQueue, secretNativeBody, appPassword, adminPassword},
	portAMQP:      {secretQueue, secretAMQPBody, appPassword},
	portHTTP:      {secretQueue, "Authorization: Basic"},
	portRaft:      {secretQueue, secretNativeBody, secretAMQPBody, appPassword}, // followers relay logins
	portGossipTCP: {"\xa4Algo"},
	portGossipUDP: {"\xa5SeqNo"},
}

// captureTraffic runs a cluster behind a capture, and uses each protocol on each node.
func captureTraffic(t *testing.T, a *authority) (*cluster, *capture) {
	c := newCluster(t, 3, adminFlags...)
	capture := startCapture(t, c.nodes...)
	tlsFlags := c.startWithUsers(a)
	c.Declare(secretQueue)
	c.Shell(warren, tlsFlags...).RoundTrip(secretQueue, secretNativeBody)
	c.nativeRoundTrip(c.Channel())
	for _, n := range c.nodes {
		c.amqpRoundTrip(n, appUser)
		n.wait(minTimeout, "a list of queues", func() error {
			body, err := n.getAs(url.UserPassword(appUser, appPassword), "/api/queues")
			if err == nil && !strings.Contains(string(body), secretQueue) {
				err = fmt.Errorf("got %s", body)
			}
			return err
		})
	}
	c.expectNoBypass(capture)
	return c, capture
}

// expectNoBypass checks that nodes announce only the proxies' addresses, and that they lose contact
// with each other without the proxies. The cluster is unusable afterwards.
func (c *cluster) expectNoBypass(capture *capture) {
	c.t.Helper()
	for _, m := range c.AwaitConverged().Members {
		want := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == m.ID })].addr
		if got := (addresses{m.Native, m.AMQP, want.amqps, m.HTTP, m.Raft, m.Gossip}); got != want {
			c.t.Errorf("%s announces %+v, want %+v", m.ID, got, want)
		}
	}
	await(c.t, minTimeout, "several gossip probes", func() error {
		if n := capture.Bytes(portGossipUDP); n < 10_000 {
			return fmt.Errorf("only %d bytes", n)
		}
		return nil
	})
	capture.cutPeers()
	for _, n := range c.nodes {
		n.wait(minTimeout, "the loss of all peers", func() error {
			s, err := n.Status()
			inContact := func(m native.MemberStatus) bool { return m.ID != n.id && m.State != native.StateUnreachable }
			if err == nil && (s.Leader != "" || slices.ContainsFunc(s.Members, inContact)) {
				err = fmt.Errorf("got %+v", s)
			}
			return err
		})
	}
}

func TestTLSCaptureShowsNoSecrets(t *testing.T) {
	overlap(t)
	a := newAuthority(t)
	c, capture := captureTraffic(t, &a)
	for _, p := range allPorts {
		t.Logf("%s: %d bytes", p, capture.Bytes(p))
		if capture.Bytes(p) == 0 {
			t.Errorf("nothing was captured on the %s ports", p)
		}
		for _, texts := range readable {
			for _, text := range texts {
				if capture.Contains(p, text) {
					t.Errorf("%q is readable on the %s ports", text, p)
				}
			}
		}
	}
	for _, n := range c.nodes {
		if n.Logged(appPassword) || n.Logged(adminPassword) {
			t.Errorf("%s logged a password", n.id)
		}
	}
}

// This test is the control for TestTLSCaptureShowsNoSecrets.
func TestCaptureWithoutTLSShowsSecrets(t *testing.T) {
	overlap(t)
	_, capture := captureTraffic(t, nil)
	for p, texts := range readable {
		for _, text := range texts {
			if !capture.Contains(p, text) {
				t.Errorf("%q was not captured on the %s ports", text, p)
			}
		}
	}
}
