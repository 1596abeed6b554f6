package server_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
)

// An operator may discard the data of such a node, so it must not confirm anything.
func TestMinorityOfListedNodesServesNoClientUntilItGrows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		listed := func(c *server.Config) {
			c.ListenWhenReady, c.Cluster.BootstrapExpect = true, 3
			c.Cluster.ListedAs = func(m cluster.Member) string { return m.NodeID }
		}
		nodes := nodetest.Start(t, 1, nodetest.WithHTTP)
		n, r := nodes.Leader(), route{t: t, dial: nodes.Dialer("client")}
		request := func(method, path, body string) string {
			response := httptest.NewRecorder()
			n.Administer(response, httptest.NewRequest(method, path, strings.NewReader(body)), "unix:a")
			return response.Result().Status + " " + response.Body.String()
		}
		publish := func() string {
			return request("POST", "/api/exchanges/%2F/amq.default/publish",
				`{"properties":{"delivery_mode":2},"routing_key":"orders","payload":"x","payload_encoding":"string"}`)
		}
		expectText(t, request("PUT", "/api/queues/%2F/orders", `{"durable":true}`), "201")
		expectText(t, publish(), `"routed":true`)

		listed(&n.Config)
		n.Restart()
		dialing, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := client.Dial(dialing, []string{n.NativeAddr()}, client.WithDialer(r.connect),
			client.WithCredentials("guest", "guest")); err == nil {
			t.Error("a native client was admitted")
		}
		expectText(t, publish(), "503")
		if n.Broker().WatchParameters() != (broker.ParameterWatch{}) {
			t.Error("the node runs its shovels")
		}
		expectText(t, r.get(n.HTTPAddr(), "/healthz/ready"), "503", "only 1 of the 3 listed nodes, with 1 queues and 1 messages")
		expectText(t, r.get(n.HTTPAddr(), "/api/health/checks/reached-target-cluster-size"), "200")

		nodes.Add(listed)
		nodes.Add(listed)
		nodes.Await("readiness", func() bool { return n.Ready(t.Context()) == nil })
		expectText(t, publish(), `"routed":true`)
	})
}
