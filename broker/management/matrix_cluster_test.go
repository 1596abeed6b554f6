package management_test

func healthEntry(pattern, path string) entry {
	return read("health/checks/"+pattern, "health/checks/"+path, tagged, `"ok"`)
}

var clusterEntries = []entry{
	read("confirm-latency", "confirm-latency", monitors, "samples"),
	read("nodes/{}/memory", "nodes/warren@n2/memory", monitors, "heap_objects"),
	// The matrix sends the same path to two nodes, so it names neither.
	{route: "PUT nodes/{}/drain", path: "nodes/n9/drain", allowed: administers, status: 421},
	{route: "PUT nodes/{}/revive", path: "nodes/n9/revive", allowed: administers, status: 421},
	{route: "POST exchanges/{}/{}/publish", path: "exchanges/vhome/vhome-x/publish", body: message("", "{}"),
		allowed: may("w"), status: 200, prepare: func(*matrix) {}, shows: `"routed":true`},

	healthEntry("node-is-mirror-sync-critical", "node-is-mirror-sync-critical"),
	healthEntry("port-listener/{}", "port-listener/15672"),
	healthEntry("protocol-listener/{}", "protocol-listener/http"),
	healthEntry("protocol-listener/{}/{}", "protocol-listener/http/prometheus"),
	healthEntry("certificate-expiration/{}/{}", "certificate-expiration/1/days"),
	healthEntry("is-in-service", "is-in-service"),
	healthEntry("metadata-store/initialized", "metadata-store/initialized"),
	healthEntry("metadata-store/initialized/with-data", "metadata-store/initialized/with-data"),
	healthEntry("below-node-connection-limit", "below-node-connection-limit"),
	healthEntry("ready-to-serve-clients", "ready-to-serve-clients"),
	read("healthchecks/node", "healthchecks/node", tagged, `"ok"`),
	read("healthchecks/node/{}", "healthchecks/node/warren@n2", tagged, `"ok"`),

	read("feature-flags", "feature-flags", tagged, "quorum_queue"),
	{route: "PUT feature-flags/{}/enable", path: "feature-flags/quorum_queue/enable", allowed: administers, status: 204},
	read("deprecated-features", "deprecated-features", tagged, "[]"),
	read("deprecated-features/used", "deprecated-features/used", tagged, "[]"),
	read("extensions", "extensions", tagged, "[]"),
	read("auth", "auth", tagged, "oauth_enabled"),
	read("auth/hash_password/{}", "auth/hash_password/x", administers, `"ok"`),
	read("version", "version", tagged, "3.13"),
	{route: "POST rebalance/queues", path: "rebalance/queues", allowed: administers, status: 204},
	{route: "POST vhosts/{}/start/{}", path: "vhosts/vhome/start/warren@n1", allowed: administers, status: 204},
	read("queues/detailed", "queues/detailed", tagged, ""),
	{route: "POST queues/{}/{}/actions", path: "queues/vhome/vhome-q/actions", body: `{"action":"sync"}`,
		allowed: may("c"), status: 204},
}
