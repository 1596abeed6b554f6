package httpapi

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/metrics"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// newMetrics returns the handler for the metrics of the node, the Go runtime and the process.
func newMetrics(c Config) *metrics.Handler {
	return metrics.NewHandler(c.Metrics, &collector{Config: c}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

// collector exports the node's metrics. It calls each Config function once per scrape, so that the
// metrics from one source are consistent with each other.
type collector struct {
	Config
	caughtUp atomic.Bool
}

// catchUpTimeout limits how long a scrape waits for a restarted node to catch up.
const catchUpTimeout = 500 * time.Millisecond

// hasCaughtUp reports whether this process has caught up with a leader at least once. Until then
// the replicated counters may be below what the node reported before its restart, and Prometheus
// would count the replayed log as new traffic.
func (f *collector) hasCaughtUp() bool {
	if f.Barrier == nil || f.caughtUp.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), catchUpTimeout)
	defer cancel()
	if f.Barrier(ctx) == nil {
		f.caughtUp.Store(true)
	}
	return f.caughtUp.Load()
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("warren_"+name, help, labels, nil)
}

// metric is a gauge or counter whose value is read from a T.
type metric[T any] struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*T) float64
}

func gauge[T any](name, help string, of func(*T) float64) metric[T] {
	return metric[T]{desc(name, help), prometheus.GaugeValue, of}
}

func counter[T any](name, help string, of func(*T) float64) metric[T] {
	return metric[T]{desc(name, help), prometheus.CounterValue, of}
}

func send[T any](ch chan<- prometheus.Metric, all []metric[T], source func() T) {
	if source == nil {
		return
	}
	v := source()
	for _, m := range all {
		ch <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(&v))
	}
}

func describe[T any](ch chan<- *prometheus.Desc, all []metric[T]) {
	for _, m := range all {
		ch <- m.desc
	}
}

type applied struct{ index, term uint64 }

// raftStates lists the values of the state label of warren_raft_state.
var raftStates = []string{"leader", "follower", "candidate", "shutdown"}

var (
	buildInfo = desc("build_info", "Always 1. The version label holds the Warren version.", "version")
	raftState = desc("raft_state", "1 for this node's current Raft state, 0 for the other states.", "state")
	commit    = desc("commit_seconds", "Time from proposing a log entry to Raft until the leader has applied it.")
	apply     = desc("apply_seconds", "Time to apply one committed log entry to this node's state machine.")
	wait      = desc("propose_wait_seconds", "Time from submitting a command until its log entry is proposed to Raft.")
	lost      = desc("connections_not_resumed_total", "Held connections on this node that were closed because they could not resume under a leader. "+
		"The reason is no_leader, late (also after lost contact), outcome_unknown or refused.", "reason")
	publishWait = desc("publish_wait_seconds_total", "Time for which connections had a publish waiting while this node was the leader, "+
		"including waits in progress. The reasons are "+strings.Join(waits.Names(), ", ")+".", "reason")

	appliedMetrics = []metric[applied]{
		gauge("raft_applied_index", "Index of the last log entry applied on this node.", func(a *applied) float64 { return float64(a.index) }),
		gauge("raft_applied_term", "Term of the last log entry applied on this node.", func(a *applied) float64 { return float64(a.term) }),
	}
	nodeMetrics = []metric[cluster.Stats]{
		gauge("raft_term", "Current Raft term of this node.", func(s *cluster.Stats) float64 { return float64(s.Term) }),
		gauge("raft_commit_index", "Index of the last log entry that this node knows to be committed.", func(s *cluster.Stats) float64 { return float64(s.CommitIndex) }),
		gauge("raft_last_index", "Index of the last entry in this node's Raft log.", func(s *cluster.Stats) float64 { return float64(s.LastIndex) }),
		gauge("raft_log_bytes", "Size of this node's Raft log on disk.", func(s *cluster.Stats) float64 { return float64(s.LogBytes) }),
		gauge("raft_last_contact_seconds", "Time since this node last heard from a leader, or since it started; 0 on the leader.", func(s *cluster.Stats) float64 { return s.LastContact.Seconds() }),
		gauge("raft_quarantined", "1 while this node cannot lead because its log or its messages may be incomplete, otherwise 0.", func(s *cluster.Stats) float64 { return oneIf(s.Quarantined) }),
		gauge("snapshot_index", "Log index of this node's latest snapshot.", func(s *cluster.Stats) float64 { return float64(s.SnapshotIndex) }),
		gauge("snapshot_age_seconds", "Time since this node's latest snapshot was taken.", func(s *cluster.Stats) float64 { return s.SnapshotAge.Seconds() }),
		gauge("snapshot_duration_seconds", "Time taken to write this node's latest snapshot.", func(s *cluster.Stats) float64 { return s.SnapshotTook.Seconds() }),
		counter("snapshots_total", "Snapshots taken since this process started.", func(s *cluster.Stats) float64 { return float64(s.Snapshots) }),
		counter("snapshot_failures_total", "Snapshots that failed since this process started.", func(s *cluster.Stats) float64 { return float64(s.SnapshotFailures) }),
		counter("raft_elections_total", "Raft term changes observed since this process started.", func(s *cluster.Stats) float64 { return float64(s.Elections) }),
		gauge("disk_stalled", "1 while this node's disk is stalled, otherwise 0.", func(s *cluster.Stats) float64 { return oneIf(s.DiskStalled) }),
		gauge("replication_paused", "1 while this node stores no new messages because its disk is full, otherwise 0.",
			func(s *cluster.Stats) float64 { return oneIf(s.ReplicationPaused) }),
		counter("disk_stalls_total", "Stalls of this node's disk that lasted a second or more.", func(s *cluster.Stats) float64 { return float64(s.DiskStalls) }),
		counter("raft_log_syncs_total", "Number of fsyncs of this node's Raft log.", func(s *cluster.Stats) float64 { return float64(s.Syncs) }),
		counter("raft_log_sync_seconds_total", "Time spent in fsyncs of this node's Raft log.", func(s *cluster.Stats) float64 { return s.SyncSeconds }),
	}
	machineGauges = []metric[fsm.Totals]{
		gauge("vhosts", "Virtual hosts in the cluster.", func(t *fsm.Totals) float64 { return float64(t.Vhosts) }),
		gauge("exchanges", "Exchanges in the cluster.", func(t *fsm.Totals) float64 { return float64(t.Exchanges) }),
		gauge("queues", "Queues in the cluster.", func(t *fsm.Totals) float64 { return float64(t.Queues) }),
		gauge("bindings", "Bindings in the cluster.", func(t *fsm.Totals) float64 { return float64(t.Bindings) }),
		gauge("producers", "Producer IDs tracked for publish deduplication.", func(t *fsm.Totals) float64 { return float64(t.Producers) }),
		gauge("queue_messages", "Messages in all queues except streams, including unacknowledged ones.", func(t *fsm.Totals) float64 { return float64(t.Messages - t.StreamMessages) }),
		gauge("queue_message_bytes", "Total size of the messages in all queues except streams.", func(t *fsm.Totals) float64 { return float64(t.MessageBytes - t.StreamMessageBytes) }),
		gauge("streams", "Queues in the cluster that are streams.", func(t *fsm.Totals) float64 { return float64(t.Streams) }),
		gauge("stream_messages", "Messages that all streams retain.", func(t *fsm.Totals) float64 { return float64(t.StreamMessages) }),
		gauge("stream_message_bytes", "Total size of the messages that all streams retain.", func(t *fsm.Totals) float64 { return float64(t.StreamMessageBytes) }),
		gauge("index_bytes", "Memory used by the message index on this node.", func(t *fsm.Totals) float64 { return float64(t.IndexBytes) }),
		gauge("index_paged_bytes", "Size of the message index pages that this node has moved to temporary files on disk.", func(t *fsm.Totals) float64 { return float64(t.IndexPagedBytes) }),
		gauge("deduplication_values", "Header values stored for message deduplication.", func(t *fsm.Totals) float64 { return float64(t.Remembered) }),
		gauge("upload_bytes", "Size of the parts of large message bodies whose publish has not completed yet.", func(t *fsm.Totals) float64 { return float64(t.UploadBytes) }),
		gauge("delayed_messages", "Delayed messages that are not due yet, including each copy that a queue keeps as scheduled.", func(t *fsm.Totals) float64 { return float64(t.Waiting) }),
		gauge("delayed_message_bytes", "Total size of the delayed messages that are not due yet.", func(t *fsm.Totals) float64 { return float64(t.WaitingBytes) }),
	}
	machineCounters = []metric[fsm.Totals]{
		counter("cluster_published_total", "Messages published (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Published) }),
		counter("cluster_routed_total", "Messages enqueued, counted once per destination queue (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Routed) }),
		counter("cluster_duplicates_total", "Resent publishes that were discarded as duplicates (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Duplicates) }),
		counter("cluster_acknowledged_total", "Messages acknowledged (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Acknowledged) }),
		counter("cluster_rejected_total", "Messages rejected without requeueing (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Rejected) }),
		counter("cluster_expired_total", "Messages whose TTL expired (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Expired) }),
		counter("cluster_dead_lettered_total", "Messages dead-lettered to another queue (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.DeadLettered) }),
		counter("cluster_dead_unrouted_total", "Dead-lettered messages that were routed to no queue (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.DeadUnrouted) }),
		counter("cluster_over_delivery_limit_total", "Messages that exceeded their queue's delivery limit (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.OverDeliveryLimit) }),
		counter("cluster_discarded_total", "Messages removed by purging or deleting their queue (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Discarded) }),
		counter("cluster_moved_total", "Messages moved by operators, and queued ones that became scheduled (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Moved) }),
		counter("cluster_dropped_max_length_total", "Messages dropped or dead-lettered because their queue reached its length limit (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.DroppedMaxLength) }),
		counter("cluster_refused_max_length_total", "Messages rejected by a queue's length limit, counted once per queue (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.RefusedMaxLength) }),
		counter("cluster_refused_max_bytes_total", "Messages rejected by a virtual host's max-bytes limit (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.RefusedMaxBytes) }),
		counter("cluster_deduplicated_total", "Messages that an exchange or queue dropped because of their deduplication header (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Deduplicated) }),
		counter("cluster_delayed_total", "Messages published with a delay (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Delayed) }),
		counter("cluster_delayed_released_total", "Delayed messages that became due (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Released) }),
		counter("cluster_delayed_unrouted_total", "Delayed messages that were routed to no queue when they became due (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.ReleasedUnrouted) }),
		counter("cluster_stream_trimmed_total", "Messages that retention removed from streams (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.StreamTrimmed) }),
		counter("cluster_requeued_total", "Messages requeued after a delivery (cluster-wide).", func(t *fsm.Totals) float64 { return float64(t.Returned) }),
	}
	brokerMetrics = []metric[broker.Stats]{
		gauge("cluster_clock_offset_seconds", "How far the cluster's timestamps are ahead of this node's wall clock.",
			func(s *broker.Stats) float64 { return s.ClockOffset.Seconds() }),
		gauge("connections", "Open client connections that this node serves as the leader.", func(s *broker.Stats) float64 { return float64(s.Connections) }),
		gauge("channels", "Open channels that this node serves as the leader.", func(s *broker.Stats) float64 { return float64(s.Channels) }),
		gauge("consumers", "Consumers that this node serves as the leader.", func(s *broker.Stats) float64 { return float64(s.Consumers) }),
		gauge("connections_held", "AMQP, MQTT, STOMP and stream protocol connections that this node has accepted and keeps open across leader changes.", func(s *broker.Stats) float64 { return float64(s.Resumable.Held) }),
		counter("connections_resumed_total", "Held connections on this node that continued under a new leader, counted once per leader change.", func(s *broker.Stats) float64 { return float64(s.Resumable.Resumed) }),
		gauge("connections_last_pause_seconds", "Time from this node's last contact with the previous leader until the current one served its held connections. "+
			"On an idle node, it includes up to 1 s before the failure.", func(s *broker.Stats) float64 { return s.Resumable.LastPause.Seconds() }),
		gauge("leader_link_up", "1 while a leader serves the connections that this node holds; 0 after 2 s without contact.", func(s *broker.Stats) float64 { return oneIf(s.Resumable.Linked) }),
		gauge("queue_views", "Queues for which this node, as the leader, runs a dispatcher.", func(s *broker.Stats) float64 { return float64(s.Views) }),
		gauge("publishers_blocked", "1 while a memory or disk alarm blocks publishing, otherwise 0.", func(s *broker.Stats) float64 { return oneIf(s.Blocked) }),
		counter("connections_opened_total", "New client connections that this node admitted as the leader.", func(s *broker.Stats) float64 { return float64(s.ConnectionsOpened) }),
		counter("connections_refused_total", "Client connections refused by this node.", func(s *broker.Stats) float64 { return float64(s.ConnectionsRefused) }),
		counter("requests_refused_total", "Client requests that this node answered with an error.", func(s *broker.Stats) float64 { return float64(s.Refused) }),
		counter("publishes_total", "Messages published by clients of this node.", func(s *broker.Stats) float64 { return float64(s.Publishes) }),
		counter("confirms_total", "Publisher confirms sent to clients of this node.", func(s *broker.Stats) float64 { return float64(s.Confirms) }),
		counter("unroutable_total", "Messages returned to their publishers as unroutable.", func(s *broker.Stats) float64 { return float64(s.Returned) }),
		counter("publishes_dropped_total", "Publishes without confirms that this node dropped because their channel or connection was closing, after an error or while they were blocked.", func(s *broker.Stats) float64 { return float64(s.PublishesDropped) }),
		counter("direct_replies_dropped_total", "Direct replies dropped because the requester stopped reading or closed its channel before reading them.", func(s *broker.Stats) float64 { return float64(s.RepliesDropped) }),
		counter("events_dropped_total", "Events for amq.rabbitmq.event that were dropped because too many were waiting.", func(s *broker.Stats) float64 { return float64(s.EventsDropped) }),
		counter("trace_dropped_total", "Steps or messages that live traces and spans omitted because of a limit.", func(s *broker.Stats) float64 { return float64(s.TraceDropped) }),
		counter("deliveries_total", "Messages delivered by this node, including redeliveries.", func(s *broker.Stats) float64 { return float64(s.Deliveries) }),
		counter("redeliveries_total", "Messages redelivered by this node.", func(s *broker.Stats) float64 { return float64(s.Redeliveries) }),
		counter("acks_total", "Messages acknowledged by clients of this node.", func(s *broker.Stats) float64 { return float64(s.Acks) }),
		counter("nacks_total", "Messages rejected or requeued by clients of this node.", func(s *broker.Stats) float64 { return float64(s.Nacks) }),
		counter("stream_missed_total", "Messages that retention removed before a stream's consumer on this node read them, counted once per consumer.", func(s *broker.Stats) float64 { return float64(s.StreamMissed) }),
		gauge("corrupt_messages", "Stored messages that are known to be corrupt on this node's disk, counted once per queue.", func(s *broker.Stats) float64 { return float64(s.CorruptMessages) }),
		counter("corruptions_total", "Corrupt regions found in this node's message files.", func(s *broker.Stats) float64 { return float64(s.Corruptions) }),
		counter("repairs_total", "Times that this node replaced its state with a copy from another node.", func(s *broker.Stats) float64 { return float64(s.Repairs) }),
		counter("repair_failures_total", "Failed attempts to fetch the state from another node.", func(s *broker.Stats) float64 { return float64(s.RepairFailures) }),
		counter("entries_total", "Log entries proposed by this node.", func(s *broker.Stats) float64 { return float64(s.Entries) }),
		counter("commands_total", "Commands in the log entries proposed by this node.", func(s *broker.Stats) float64 { return float64(s.Commands) }),
		counter("entry_bytes_total", "Total size of the log entries proposed by this node.", func(s *broker.Stats) float64 { return float64(s.EntryBytes) }),
	}
)

// Describe implements prometheus.Collector.
func (f *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{buildInfo, raftState, commit, apply, wait, lost, publishWait} {
		ch <- d
	}
	describe(ch, appliedMetrics)
	describe(ch, nodeMetrics)
	describe(ch, machineGauges)
	describe(ch, machineCounters)
	describe(ch, brokerMetrics)
}

// Collect implements prometheus.Collector.
func (f *collector) Collect(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(buildInfo, prometheus.GaugeValue, 1, f.Version)
	if f.Applied != nil {
		send(ch, appliedMetrics, func() applied {
			index, term := f.Applied()
			return applied{index, term}
		})
	}
	if f.Node != nil {
		s := f.Node()
		for _, state := range raftStates {
			ch <- prometheus.MustNewConstMetric(raftState, prometheus.GaugeValue, oneIf(state == s.State), state)
		}
		send(ch, nodeMetrics, func() cluster.Stats { return s })
	}
	if f.Machine != nil {
		caughtUp, totals := f.hasCaughtUp(), f.Machine()
		send(ch, machineGauges, func() fsm.Totals { return totals })
		if caughtUp {
			send(ch, machineCounters, func() fsm.Totals { return totals })
		}
	}
	if f.Broker != nil {
		s := f.Broker()
		send(ch, brokerMetrics, func() broker.Stats { return s })
		r := &s.Resumable
		for reason, n := range map[string]uint64{"no_leader": r.NoLeader, "late": r.Late, "outcome_unknown": r.OutcomeUnknown, "refused": r.Refused} {
			ch <- prometheus.MustNewConstMetric(lost, prometheus.CounterValue, float64(n), reason)
		}
		for _, reason := range waits.Names() {
			ch <- prometheus.MustNewConstMetric(publishWait, prometheus.CounterValue, s.PublishWaitSeconds[reason], reason)
		}
		ch <- histogram(commit, s.Commit)
		ch <- histogram(apply, s.Apply)
		ch <- histogram(wait, s.Wait)
	}
}

// histogram converts per-bucket counts to the cumulative counts that Prometheus expects.
func histogram(d *prometheus.Desc, h broker.Histogram) prometheus.Metric {
	buckets := make(map[float64]uint64, len(h.Bounds))
	var n uint64
	for i, count := range h.Counts {
		n += count
		if i < len(h.Bounds) {
			buckets[h.Bounds[i]] = n
		}
	}
	return prometheus.MustNewConstHistogram(d, n, h.Sum, buckets)
}
