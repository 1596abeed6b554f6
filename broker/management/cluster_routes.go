package management

// clusterRoutes returns the routes for the cluster as a whole and for its nodes, and those that
// RabbitMQ's tools call to test a broker.
func clusterRoutes() []route {
	return []route{
		{get, "overview", anyTag, (*call).overview},
		{get, "whoami", anyTag, (*call).whoami},
		{get, "cluster-name", anyTag, (*call).clusterName},
		{get, "confirm-latency", monitoring, (*call).confirmLatency},
		{get, "nodes", monitoring, (*call).nodes},
		{get, "nodes/{}", monitoring, (*call).node},
		{get, "nodes/{}/memory", monitoring, (*call).nodeMemory},
		{get, "aliveness-test/{}", useAlivenessQueue, (*call).aliveness},
		{post, "exchanges/{}/{}/publish", publishToExchange, (*call).publish},

		{get, "health/checks/alarms", healthCheck, (*call).alarms},
		{get, "health/checks/local-alarms", healthCheck, (*call).localAlarms},
		{get, "health/checks/virtual-hosts", healthCheck, check((*call).hasLeader)},
		{get, "health/checks/node-is-quorum-critical", healthCheck, (*call).quorumCritical},
		{get, "health/checks/node-is-mirror-sync-critical", healthCheck, (*call).healthy},
		{get, "health/checks/port-listener/{}", healthCheck, (*call).portListener},
		{get, "health/checks/protocol-listener/{}", healthCheck, (*call).protocolListener},
		{get, "health/checks/protocol-listener/{}/{}", healthCheck, (*call).protocolListener},
		{get, "health/checks/certificate-expiration/{}/{}", healthCheck, (*call).certificateExpiration},
		{get, "health/checks/is-in-service", healthCheck, check((*call).isReady)},
		{get, "health/checks/below-node-connection-limit", healthCheck, check((*call).hasFreeSockets)},
		{get, "health/checks/ready-to-serve-clients", healthCheck, check((*call).isReady, (*call).hasFreeSockets)},
		{get, "healthchecks/node", healthCheck, (*call).legacyNodeCheck},
		{get, "healthchecks/node/{}", healthCheck, (*call).legacyNodeCheck},

		{get, "feature-flags", anyTag, (*call).featureFlags},
		{put, "feature-flags/{}/enable", administrator, (*call).enableFeatureFlag},
		{get, "deprecated-features", anyTag, (*call).none},
		{get, "deprecated-features/used", anyTag, (*call).none},
		{get, "extensions", anyTag, (*call).none},
		{get, "auth", anyTag, (*call).loginSettings},
		{get, "version", anyTag, (*call).version},
		{post, "rebalance/queues", administrator, (*call).rebalance},
		{post, "vhosts/{}/start/{}", administrator, (*call).startVhost},
		{get, "queues/detailed", anyTag, (*call).detailedQueues},
		{post, "queues/{}/{}/actions", configureQueue, (*call).queueAction},
	}
}
