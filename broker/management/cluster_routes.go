package management

// clusterRoutes returns the routes for the cluster as a whole and for its nodes, and those that
// RabbitMQ's tools call to test a broker.
func clusterRoutes() []route {
	return []route{
		{get, "overview", anyTag, (*call).overview},
		{get, "history", anyTag, (*call).totalHistory},
		{get, "whoami", anyTag, (*call).whoami},
		{get, "cluster-name", anyTag, (*call).clusterName},
		{get, "confirm-latency", monitoring, (*call).confirmLatency},
		{get, "nodes", seeNodes, (*call).nodes},
		{get, "nodes/{node}", seeNodes, (*call).node},
		{get, "nodes/{node}/memory", seeNodes, (*call).nodeMemory},
		{put, drainPattern, changeNode, singleOptions.guard((*call).drainNode)},
		{put, revivePattern, changeNode, singleOptions.guard((*call).reviveNode)},
		{get, "aliveness-test/{vhost}", useAlivenessQueue, (*call).aliveness},
		{post, "exchanges/{vhost}/{exchange}/publish", publishToExchange, (*call).publish},

		{get, "health/checks/alarms", healthCheck, (*call).alarms},
		{get, "health/checks/local-alarms", healthCheck, (*call).localAlarms},
		{get, "health/checks/virtual-hosts", healthCheck, check((*call).hasLeader)},
		{get, "health/checks/node-is-quorum-critical", healthCheck, (*call).quorumCritical},
		{get, "health/checks/node-is-mirror-sync-critical", healthCheck, (*call).healthy},
		{get, "health/checks/port-listener/{port}", healthCheck, (*call).portListener},
		{get, "health/checks/protocol-listener/{protocol}", healthCheck, (*call).protocolListener},
		{get, "health/checks/protocol-listener/{protocol}/{variant}", healthCheck, (*call).protocolListener},
		{get, "health/checks/certificate-expiration/{within}/{unit}", healthCheck, (*call).certificateExpiration},
		{get, "health/checks/is-in-service", healthCheck, check((*call).isReady)},
		{get, "health/checks/metadata-store/initialized", healthCheck, check((*call).isReady)},
		{get, "health/checks/metadata-store/initialized/with-data", healthCheck, check((*call).isReady)},
		{get, "health/checks/below-node-connection-limit", healthCheck, check((*call).hasFreeSockets)},
		{get, "health/checks/ready-to-serve-clients", healthCheck, check((*call).isReady, (*call).hasFreeSockets)},
		{get, "healthchecks/node", healthCheck, (*call).legacyNodeCheck},
		{get, "healthchecks/node/{node}", healthCheck, (*call).legacyNodeCheck},

		{get, "feature-flags", anyTag, (*call).featureFlags},
		{put, "feature-flags/{flag}/enable", administrator, (*call).enableFeatureFlag},
		{get, "deprecated-features", anyTag, (*call).none},
		{get, "deprecated-features/used", anyTag, (*call).none},
		{get, "extensions", anyTag, (*call).none},
		{get, "auth", anyTag, (*call).loginSettings},
		{get, "auth/hash_password/{password}", administrator, (*call).hashPassword},
		{get, "version", anyTag, (*call).version},
		{post, "rebalance/queues", administrator, (*call).rebalance},
		{post, "vhosts/{vhost}/start/{node}", administrator, (*call).startVhost},
		{get, "queues/detailed", anyTag, (*call).detailedQueues},
		{post, "queues/{vhost}/{queue}/actions", configureQueue, (*call).queueAction},
	}
}
