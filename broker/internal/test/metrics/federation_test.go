package metrics_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestFederationLinks(t *testing.T) {
	monitor(t, 1, func(t *testing.T, m monitored) {
		m.AwaitFeatureLevel()
		root := m.Client("192.0.2.1", m.Leader()).As(webtest.Root)
		await := func(prefix, labels string, want float64) {
			t.Helper()
			m.Await(prefix+labels, func() bool {
				for series, value := range m.sum("/metrics") {
					if strings.HasPrefix(series, prefix) && strings.Contains(series, labels) {
						return value == want
					}
				}
				return false
			})
		}
		root.Must("PUT", "/api/vhosts/east", "")
		root.Must("PUT", "/api/queues/%2f/q", `{"durable":true}`)
		root.Must("POST", "/api/bindings/%2f/e/amq.fanout/q/q", `{}`)
		root.Must("PUT", "/api/policies/%2f/p", `{"pattern":"fanout","definition":{"federation-upstream-set":"all"}}`)
		root.Must("PUT", "/api/parameters/federation-upstream/%2f/east", `{"value":{"uri":"amqp:///east"}}`)
		await("federation_links", "running", 1)
		root.Must("POST", "/api/exchanges/east/amq.fanout/publish",
			`{"routing_key":"","properties":{},"payload":"x","payload_encoding":"string"}`)
		await("warren_per_federation_link_forwarded_total", `name="amq.fanout",type="exchange",upstream="east",vhost="/"`, 1)

		await("warren_federation_links_waiting", "", 0)
		root.Must("PUT", "/api/policies/%2f/full", `{"pattern":"^q","definition":{"max-length":1,"overflow":"reject-publish"}}`)
		root.Must("POST", "/api/exchanges/east/amq.fanout/publish",
			`{"routing_key":"","properties":{},"payload":"x","payload_encoding":"string"}`)
		await("warren_federation_links_waiting", "", 1)
		await("warren_per_federation_link_waiting", "east", 1)
		root.Must("DELETE", "/api/policies/%2f/full", "")
		await("warren_federation_links_waiting", "", 0)

		root.Must("PUT", "/api/parameters/federation-upstream/%2f/lost", `{"value":{"uri":"amqp://127.0.0.1:42600"}}`)
		await("federation_links", "error", 1)
		await("warren_per_federation_link_up", "lost", 0)
		await("warren_metrics_omitted_objects", "federation_link", 1)
	})
}
