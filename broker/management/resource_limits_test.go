package management_test

import "testing"

func TestLimitsOfVhostsAndUsers(t *testing.T) {
	n := start(t)
	const v, u = "/api/vhost-limits/%2f", "/api/user-limits/ada"
	n.steps([]step{
		{"GET", "/api/vhost-limits", "", 200, "[]"},
		{"PUT", v + "/max-queues", `{"value":2}`, 204, ""},
		{"PUT", v + "/max-connections", `{"value":9}`, 204, ""},
		{"GET", v, "", 200, `[{"value":{"max-connections":9,"max-queues":2},"vhost":"/"}]`},
		{"PUT", v + "/max-queues", `{}`, 400, "key_missing: value"},
		{"PUT", v + "/max-queues", `{"value":null}`, 400, "key_missing: value"},
		{"PUT", v + "/max-queues", `{"value":"many"}`, 400, "value must be an integer"},
		{"PUT", v + "/max-widgets", `{"value":2}`, 400, "unknown limit 'max-widgets'"},
		{"PUT", "/api/vhost-limits/none/max-queues", `{"value":2}`, 404, ""},
		{"PUT", "/api/queues/%2f/a", `{"durable":true}`, 201, ""},
		{"PUT", "/api/queues/%2f/b", `{"durable":true}`, 201, ""},
		{"PUT", "/api/queues/%2f/c", `{"durable":true}`, 400, "cannot declare queue 'c': queue limit in vhost '/' (2) is reached"},
		{"DELETE", v + "/max-queues", "", 204, ""},
		{"PUT", "/api/queues/%2f/c", `{"durable":true}`, 201, ""},
		{"GET", "/api/vhost-limits", "", 200, `[{"value":{"max-connections":9},"vhost":"/"}]`},
		{"PUT", v + "/max-bytes", `{"value":1000000}`, 204, ""},
		{"GET", v, "", 200, `[{"value":{"max-bytes":1000000,"max-connections":9},"vhost":"/"}]`},
		{"DELETE", v + "/max-bytes", "", 204, ""},
		{"PUT", u + "/max-bytes", `{"value":7}`, 400, "unknown limit 'max-bytes'"},
		{"PUT", v + "/max-publish-rate", `{"value":0}`, 400, "max-publish-rate must be at least 1 message per second"},
		{"PUT", u + "/max-publish-rate", `{"value":70000}`, 204, ""},
		{"GET", u, "", 200, `[{"user":"ada","value":{"max-publish-rate":70000}}]`},
		{"DELETE", u + "/max-publish-rate", "", 204, ""},
		{"PUT", u + "/max-channels", `{"value":7}`, 204, ""},
		{"PUT", u + "/max-queues", `{"value":7}`, 400, "unknown limit 'max-queues'"},
		{"GET", u, "", 200, `[{"user":"ada","value":{"max-channels":7}}]`},
		{"GET", "/api/user-limits", "", 200, `"user":"ada"`},
		{"DELETE", u + "/max-channels", "", 204, ""},
		{"GET", "/api/user-limits", "", 200, "[]"},
	})
}
