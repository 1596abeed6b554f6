import type { Details, MessageStats } from '../../lib/types.js';

export type Severity = 'critical' | 'warning' | 'info';

export interface Member {
  id: string;
  state: 'leader' | 'follower' | 'nonvoter' | 'quarantined' | 'unreachable';
  native: string;
  amqp: string;
  http: string;
  raft: string;
  gossip: string;
  applied_index: number;
  commit_index: number;
  version: string;
  alarm?: string;
  short?: string;
  disk_free: number;
  min_disk_free: number;
  supported_feature_level: number;
  cluster_tls?: string;
  disk_stall?: string;
  storage_problem?: string;
}

export interface Cluster {
  node_id: string;
  leader: string;
  term: number;
  feature_level: number;
  members: Member[];
}

export interface Problem {
  severity: Severity;
  summary: string;
  advice: string;
  nodes: string[];
  runbook?: string;
}

/** The response of /v1/problems. */
export interface Health {
  problems: Problem[];
  cluster: Cluster;
}

export interface ClusterEvent {
  time: string;
  kind: string;
  severity: Severity;
  node?: string;
  reason?: string;
  summary: string;
}

/** An element of /v1/diagnostics. */
export interface Diagnostics {
  node_id: string;
  clock?: { offset_seconds: number; error_seconds: number };
  open_files: number;
  open_file_limit: number;
  syncs: number;
  sync_seconds: number;
  last_minute?: { syncs: number; sync_seconds: number };
  certificates?: { use: string; not_after: string }[];
}

/** An element of /api/nodes. A stopped node has only a name. */
export interface Process {
  name: string;
  /** Absent if the leader runs an earlier release. */
  node_id?: string;
  mem_used?: number;
  mem_limit?: number;
  uptime?: number;
  os_pid?: string;
  processors?: number;
  proc_used?: number;
  sockets_used?: number;
  sockets_total?: number;
}

export interface Overview {
  object_totals: Record<'queues' | 'exchanges' | 'connections' | 'channels' | 'consumers', number>;
  queue_totals: {
    messages_ready: number;
    messages_ready_details?: Details;
    /** Ready messages outside streams. Absent while the leader runs an older release. */
    messages_backlog?: number;
    messages_backlog_details?: Details;
    messages_unacknowledged: number;
    messages_unacknowledged_details?: Details;
  };
  message_stats: MessageStats;
  earlier_samples?: Summary[];
}

export type RateName = 'published' | 'delivered' | 'acked' | 'redelivered' | 'unroutable';

/** A sample of an earlier leader. Zeros are left out. */
export type Summary = { timestamp: number } & Partial<
  Record<RateName | 'backlog' | 'unacked' | 'p50_seconds' | 'p99_seconds', number>
>;

export interface LatencyHistory {
  interval_seconds: number;
  samples: { timestamp: number; p50_seconds: number; p99_seconds: number }[];
}

export interface Traffic {
  overview: Overview;
  /** The counters to add up for the rates. Absent if the user has too many vhosts. */
  counters?: MessageStats[];
  latency?: LatencyHistory;
}
