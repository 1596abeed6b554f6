import type { JsonObject, MessageStats } from '../../lib/types.js';

/** The limits that are set, by name. */
export type Limits = Partial<Record<string, number>>;

/** An item of vhost-limits or user-limits, which has the field vhost or user. */
export type LimitsRow = { vhost: string; user: string; value: Limits };

export interface StoredUser {
  name: string;
  tags: string[];
  limits: Limits;
  /** Empty for a user without a password, and for the default user until it is changed. */
  password_hash: string;
  hashing_algorithm: string;
}

export type Pattern = 'configure' | 'write' | 'read';

/** A permission, which has no exchange, or a topic permission, which has no configure pattern. */
export type Grant = { vhost: string; user: string; exchange?: string } & {
  [P in Pattern]?: string;
};

export interface Vhost {
  name: string;
  description: string;
  tags: string[];
  /** Also classic if the vhost has no default. */
  default_queue_type: 'classic' | 'quorum' | 'stream';
  delay_header: 'any-exchange' | 'delayed-exchanges';
  protected_from_deletion: boolean;
  /** 0 if the trash is off. Absent below the trash's feature level. */
  trash_ms?: number;
  messages?: number;
  messages_ready?: number;
  messages_backlog?: number;
  messages_unacknowledged?: number;
  messages_delayed?: number;
  message_stats?: MessageStats;
}

export interface Policy {
  vhost: string;
  name: string;
  pattern: string;
  'apply-to': string;
  priority: number;
  definition: JsonObject;
  warnings?: string[];
}

/** What the statuses of shovels and federation links share. */
export interface Transfer {
  vhost: string;
  blocked_status: string;
  reason?: string;
  warning?: string;
  read_only?: boolean;
  forwarded: number;
  dropped: number;
  pending: number;
}

export interface FederationLink extends Transfer {
  id: string;
  node: string;
  status: 'starting' | 'running' | 'error';
  upstream: string;
  uri: string;
  type: 'exchange' | 'queue';
  exchange?: string;
  upstream_exchange?: string;
  queue?: string;
  upstream_queue?: string;
}

/** A shovel's status. Its URIs have no credentials. */
export interface Shovel extends Transfer {
  name: string;
  state: string;
  src_uri?: string;
  src_queue?: string;
  src_exchange?: string;
  src_exchange_key?: string;
  dest_uri?: string;
  dest_queue?: string;
  dest_exchange?: string;
  dest_exchange_key?: string;
}

export interface ImportCounts {
  created: number;
  updated: number;
  unchanged: number;
  skipped: number;
}

export interface ImportNote {
  path: string;
  line: number;
  kind: string;
  vhost: string;
  name: string;
  reason: string;
}

export interface ImportReport {
  dry_run: boolean;
  counts: Record<string, ImportCounts>;
  skipped: ImportNote[] | null;
  warnings: ImportNote[] | null;
  links?: ImportNote[];
  losses?: string[];
}
