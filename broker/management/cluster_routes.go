package management

// clusterRoutes returns the routes for the cluster as a whole and for its nodes.
func clusterRoutes() []route {
	return []route{
		{get, "overview", anyTag, (*call).overview},
		{get, "whoami", anyTag, (*call).whoami},
		{get, "cluster-name", anyTag, (*call).clusterName},
		{get, "nodes", monitoring, (*call).nodes},
		{get, "nodes/{}", monitoring, (*call).node},
		{get, "aliveness-test/{}", useAlivenessQueue, (*call).aliveness},
		{get, "health/checks/alarms", healthCheck, (*call).alarms},
		{get, "health/checks/local-alarms", healthCheck, (*call).localAlarms},
		{get, "health/checks/virtual-hosts", healthCheck, (*call).healthy},
		{get, "health/checks/node-is-quorum-critical", healthCheck, (*call).quorumCritical},
	}
}
