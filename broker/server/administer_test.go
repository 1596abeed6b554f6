package server_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
)

func withNodeTLS(t *testing.T) func(*server.Config) {
	ca := tlstest.NewCA(t, "nodes")
	certificate, roots := ca.Issue(t, "node").TLS, ca.Pool()
	return func(c *server.Config) {
		c.Cluster.TLS = cluster.TLS{Mode: cluster.TLSRequire, Certificate: func() *tls.Certificate { return &certificate },
			Roots: func() *x509.CertPool { return roots }}
	}
}

func administer(n *nodetest.Node, method, path string) string {
	response := httptest.NewRecorder()
	n.Administer(response, httptest.NewRequest(method, path, nil), "unix:a b")
	return http.StatusText(response.Code) + " " + response.Body.String()
}

// claimAccount sends a request to create a vhost that has the forwarded account's header, but no login.
func claimAccount(t *testing.T, dial func() (net.Conn, error)) string {
	request, err := http.NewRequest(http.MethodPut, "http://node/api/vhosts/claimed", nil)
	succeed(t, err)
	request.Header.Set("Warren-Account", "root")
	response, err := (&http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return dial() }}).RoundTrip(request)
	if err != nil {
		return "no response"
	}
	defer response.Body.Close()
	return response.Status
}

func TestFollowerForwardsOnlyItsLocalAdministrator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		log := new(nodetest.Log)
		nodes := nodetest.Start(t, 3, nodetest.WithHTTP, withNodeTLS(t), log.Capture)
		nodes.AwaitFeatureLevel()
		leader, followers := nodes.Roles()
		follower := followers[0]
		expectText(t, administer(follower, http.MethodPut, "/api/vhosts/v"), "Created")
		expectText(t, log.String(), `audit=vhost.put user="unix:a b" peer=local`)

		expectText(t, claimAccount(t, func() (net.Conn, error) { return nodes.Dial(follower.HTTPAddr()), nil }), "401")
		const clientKind = 19 // as an older follower would pass the header on
		expectText(t, claimAccount(t, func() (net.Conn, error) {
			return follower.Node().DialStream(t.Context(), leader.Node().Self().Server, clientKind)
		}), "401")

		leader.Kill()
		followers[1].Kill()
		expectText(t, administer(follower, http.MethodGet, "/api/nodes"), "OK", `"running":false`, `"running":true`)
	})
}

func TestLocalAdministratorIsNotForwardedWithoutNodeTLS(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 3)
		nodes.AwaitFeatureLevel()
		leader, followers := nodes.Roles()
		expectText(t, administer(followers[0], http.MethodPut, "/api/vhosts/v"), "only with TLS between nodes")
		const administratorKind = 30
		expectText(t, claimAccount(t, func() (net.Conn, error) {
			return followers[0].Node().DialStream(t.Context(), leader.Node().Self().Server, administratorKind)
		}), "no response")
		if got := administer(leader, http.MethodGet, "/api/vhosts"); strings.Contains(got, "claimed") {
			t.Errorf("got the vhosts %s", got)
		}
	})
}

func TestNativeClientsReachALeaderWhosePortIsOnLoopback(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "clients")
		nodes := nodetest.Start(t, 3, func(c *server.Config) {
			c.NativeAddr, c.NativeAdvertise = "127.0.0.1:5670", "127.0.0.1:5670"
			c.ClientTLS, c.Broker.Anonymous = clientTLS(t, ca, server.ClientTLSAllow), "loopback"
		})
		nodes.AwaitFeatureLevel()
		leader, followers := nodes.Roles()
		onFollower := func(ctx context.Context, _ string) (net.Conn, error) {
			return nodes.Dialer("client")(ctx, followers[0].NativeAddr())
		}
		plain, secure := route{t: t, dial: onFollower}, route{t: t, dial: onFollower, tls: ca.Client(ca.Issue(t, "guest"))}
		_, err := plain.native("127.0.0.1:5670", client.WithName("anonymous, and not on loopback"))
		if err == nil {
			t.Error("the leader took a relayed client for a local one")
		}
		_, err = secure.native("127.0.0.1:5670", client.WithExternalAuth())
		succeed(t, err)

		conn, err := plain.native("127.0.0.1:5670")
		succeed(t, err)
		leader.Kill()
		next := nodes.Leader()
		nodetest.Await(t, "the client to reach the next leader", func() bool {
			status, err := conn.ClusterStatus(t.Context())
			return err == nil && status.NodeID == next.ID
		})
	})
}
