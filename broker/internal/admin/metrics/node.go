package metrics

import (
	"cmp"
	"runtime"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/cluster"
)

// Node describes this node. None of it needs a leader.
type Node struct {
	Name                   string // replaces the name that is derived from ID, unless it is ""
	ID, Version            string
	ClusterName, ClusterID string
	Ready                  bool

	Report       nodeinfo.Report
	Raft         cluster.Stats
	Presence     cluster.Presence
	AppliedIndex uint64

	MemoryAlarm, DiskAlarm bool   // this node's own
	LiveHeap, MaxLiveHeap  uint64 // what the memory alarm compares, in bytes; MaxLiveHeap is 0 for no limit
	MinDiskFree            uint64
	RemovedBytes           uint64 // of files that are removed but not yet freed
	LDAPFailures           uint64
	HTTPAuthFailures       uint64
	SpansExported          uint64
	SpansDropped           uint64
}

// The families of the node's metrics.
const (
	nodeCoarse    = "node_coarse_metrics"
	nodeLimits    = "node_metrics"
	nodePersister = "node_persister_metrics"
	raftFamily    = "ra_metrics"
)

// reportedFigures maps metrics to keys of nodeinfo.Figures. A platform may lack some.
var reportedFigures = map[string]definition{
	"fd_used":       {"rabbitmq_process_open_fds", nodeCoarse, "Open file descriptors."},
	"fd_total":      {"rabbitmq_process_max_fds", nodeLimits, "Limit on open file descriptors."},
	"sockets_used":  {"rabbitmq_process_open_tcp_sockets", nodeCoarse, "Sockets used for clients, including those forwarded to the leader."},
	"sockets_total": {"rabbitmq_process_max_tcp_sockets", nodeLimits, "Limit on the sockets for clients."},
	"mem_limit":     {"rabbitmq_resident_memory_limit_bytes", nodeLimits, "Memory budget of this node (--memory)."},
	"disk_free":     {"rabbitmq_disk_space_available_bytes", nodeCoarse, "Free space for the data directory."},
}

var nodeFigures = []figure[Node]{
	{"rabbitmq_disk_space_available_limit_bytes", nodeLimits, "Free space below which the disk alarm is raised.",
		func(n *Node) float64 { return float64(n.MinDiskFree) }},
	{"rabbitmq_erlang_uptime_seconds", nodeLimits, "Time since this node started.",
		func(n *Node) float64 { return n.Report.Uptime.Seconds() }},
	{"rabbitmq_alarms_memory_used_watermark", "", "1 while this node has a memory alarm, otherwise 0.",
		func(n *Node) float64 { return oneIf(n.MemoryAlarm) }},
	{"rabbitmq_alarms_free_disk_space_watermark", "", "1 while this node has a disk alarm, otherwise 0.",
		func(n *Node) float64 { return oneIf(n.DiskAlarm) }},
	{"rabbitmq_alarms_file_descriptor_limit", "", "1 while this node has no socket for another client. It blocks no publisher.",
		func(n *Node) float64 {
			return oneIf(n.Report.Figures["sockets_used"] >= n.Report.Figures["sockets_total"])
		}},
	{"rabbitmq_unreachable_cluster_peers_count", "", "Members that gossip does not report as alive.",
		func(n *Node) float64 { return float64(n.Presence.AbsentMembers) }},
	{"rabbitmq_io_sync_ops_total", nodePersister, "Fsyncs of the Raft log.",
		func(n *Node) float64 { return float64(n.Raft.Syncs) }},
	{"rabbitmq_io_sync_time_seconds_total", nodePersister, "Time spent in fsyncs of the Raft log.",
		func(n *Node) float64 { return n.Raft.SyncSeconds }},

	{"rabbitmq_raft_term_total", raftFamily, "Current Raft term.", func(n *Node) float64 { return float64(n.Raft.Term) }},
	{"rabbitmq_raft_log_commit_index", raftFamily, "Last log entry that this node knows to be committed.",
		func(n *Node) float64 { return float64(n.Raft.CommitIndex) }},
	{"rabbitmq_raft_log_last_applied_index", raftFamily, "Last log entry applied on this node.",
		func(n *Node) float64 { return float64(n.AppliedIndex) }},
	{"rabbitmq_raft_log_last_written_index", raftFamily, "Last entry in this node's log.",
		func(n *Node) float64 { return float64(n.Raft.LastIndex) }},
	{"rabbitmq_raft_log_snapshot_index", raftFamily, "Log index of this node's latest snapshot.",
		func(n *Node) float64 { return float64(n.Raft.SnapshotIndex) }},

	{"warren_ready", "", "1 if this node passes its readiness check within 500 ms, otherwise 0.",
		func(n *Node) float64 { return oneIf(n.Ready) }},
	{"warren_raft_voters", "", "Voters in this node's Raft configuration.",
		func(n *Node) float64 { return float64(n.Presence.Voters) }},
	{"warren_raft_voters_reachable", "", "Voters that gossip reports as alive, including this node.",
		func(n *Node) float64 { return float64(n.Presence.Voters - n.Presence.AbsentVoters) }},
	{"warren_memory_used_bytes", "", "Live heap at the last garbage collection, which decides the memory alarm.",
		func(n *Node) float64 { return float64(n.LiveHeap) }},
	{"warren_disk_removed_bytes", "", "Size of the removed files that wait to be freed. The node counts it as free space.",
		func(n *Node) float64 { return float64(n.RemovedBytes) }},
	{"warren_ldap_failures_total", "", "Times that an LDAP server could not check a login. Wrong passwords do not count.",
		func(n *Node) float64 { return float64(n.LDAPFailures) }},
	{"warren_auth_http_failures_total", "", "Questions that the authentication service did not decide. Denials do not count.",
		func(n *Node) float64 { return float64(n.HTTPAuthFailures) }},
	{"warren_spans_exported_total", "", "Spans that the OpenTelemetry collector accepted from this node.",
		func(n *Node) float64 { return float64(n.SpansExported) }},
	{"warren_spans_dropped_total", "", "Spans that the OpenTelemetry collector refused, or that did not fit in this node's buffer.",
		func(n *Node) float64 { return float64(n.SpansDropped) }},
}

// node writes the metrics of the node and its process.
func (s *scrape) node(n *Node) {
	identity, _ := s.metric(definition{"rabbitmq_identity_info", everyFamily, "Always 1. The labels name the node and its cluster."},
		"rabbitmq_node", "rabbitmq_cluster", "rabbitmq_cluster_permanent_id", "rabbitmq_endpoint")
	identity(1, labelValue(cmp.Or(n.Name, nodeinfo.NamePrefix+n.ID)), labelValue(n.ClusterName), labelValue(n.ClusterID), string(s.endpoint))
	build, _ := s.metric(definition{"rabbitmq_build_info", everyFamily,
		"Always 1. The labels hold the compatible RabbitMQ version, Warren's version (twice) and Go's."},
		"rabbitmq_version", "prometheus_plugin_version", "prometheus_client_version", "erlang_version")
	build(1, nodeinfo.CompatibleVersion, labelValue(n.Version), labelValue(n.Version), runtime.Version())

	writeOne(s, nodeFigures, n)
	for key, d := range reportedFigures {
		if value, ok := n.Report.Figures[key]; ok {
			s.single(d, float64(value))
		}
	}
	if n.MaxLiveHeap > 0 {
		s.single(definition{"warren_memory_alarm_bytes", "", "Live heap above which the memory alarm is raised."},
			float64(n.MaxLiveHeap))
	}
	resident, ok := residentBytes()
	if !ok {
		resident = n.Report.Figures["mem_used"]
	}
	s.single(definition{"rabbitmq_process_resident_memory_bytes", nodeCoarse,
		"Resident memory of the process; outside Linux, the Go runtime's."}, float64(resident))
	if read, written, ok := storageBytes(); ok {
		s.single(definition{"rabbitmq_io_read_bytes_total", nodePersister, "Bytes that the process read from storage."},
			float64(read))
		s.single(definition{"rabbitmq_io_write_bytes_total", nodePersister, "Bytes that the process wrote to storage."},
			float64(written))
	}
}
