// How the overview and a node's page show the members of the cluster.

/** @import { Column, Tone } from '../../lib/types.js' */
/** @import { Cluster, Member, Process } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { MISSING, bytes, count, duration } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { badge } from '../../ui/layout.js';
import { link } from '../../ui/links.js';
import { table } from '../../ui/table.js';

/** The management API puts this before a node's ID. */
export const NODE_PREFIX = 'warren@';

const PROCESS_COLUMNS =
  'name,node_id,mem_used,mem_limit,uptime,os_pid,processors,proc_used,sockets_used,sockets_total';

/** @type {Record<Member['state'], Tone>} */
const ROLE_TONES = {
  leader: 'good',
  follower: 'neutral',
  nonvoter: 'info',
  quarantined: 'warning',
  unreachable: 'danger',
};

/**
 * Returns the figures of the running nodes, by node ID.
 * @param {AbortSignal} signal
 */
export async function loadProcesses(signal) {
  /** @type {Process[]} */
  const nodes = await get('api/nodes', { query: { columns: PROCESS_COLUMNS }, signal });
  const running = nodes.filter((node) => node.uptime !== undefined);
  return new Map(running.map((n) => [n.node_id ?? n.name.slice(NODE_PREFIX.length), n]));
}

/** @param {Member} member */
export const answers = (member) => member.state !== 'unreachable';

/** @param {Member} member */
export const role = (member) => badge(member.state, ROLE_TONES[member.state]);

/**
 * Returns the number of committed log entries that a member has not applied yet.
 * @param {Cluster} cluster
 * @param {Member} member
 */
export function lag(cluster, member) {
  const committed = Math.max(...cluster.members.map((m) => m.commit_index));
  return answers(member) ? Math.max(0, committed - member.applied_index) : undefined;
}

/** @param {Member} member */
export const diskFree = (member) => bytes(member.disk_free || (member.short ? 0 : undefined));

/** @param {Member} member */
function alarms(member) {
  const { alarm, short, disk_stall, storage_problem } = member;
  const leftBehind = short && !alarm;
  const badges = [
    alarm && badge(short || 'alarm', 'danger', alarm),
    disk_stall && badge('disk stalled', 'warning', disk_stall),
    leftBehind && badge('disk full, not replicating', 'danger', storage_problem),
    !leftBehind && storage_problem && badge('snapshots fail', 'warning', storage_problem),
  ].filter(Boolean);
  if (badges.length > 0) return badges;
  return h('span', { class: 'muted' }, answers(member) ? 'none' : MISSING);
}

/**
 * Returns the URL of another running node's console.
 * @param {Cluster} cluster
 * @param {Member} member
 */
export function consoleOf(cluster, member) {
  const other = member.id !== cluster.node_id && answers(member) && member.http;
  return other ? `${location.protocol}//${member.http}/` : undefined;
}

/** @param {Cluster} cluster */
export function otherConsoles(cluster) {
  const links = cluster.members.flatMap((member) => {
    const href = consoleOf(cluster, member);
    return href ? [' ', link(href, member.id)] : [];
  });
  return links.length > 0 && h('p', {}, 'Other consoles:', links);
}

/** @param {Process | undefined} process */
function memory(process) {
  const { mem_used: used, mem_limit: limit } = process ?? {};
  return [bytes(used), limit && h('span', { class: 'muted' }, ` of ${bytes(limit)}`)];
}

/**
 * @param {Cluster} cluster
 * @param {Map<string, Process>} [processes] unknown without a leader
 */
export function memberTable(cluster, processes) {
  /** @param {Member} member */
  const consoleCell = (member) => {
    const href = consoleOf(cluster, member);
    if (href) return h('a', { href, 'aria-label': `Open the console of ${member.id}` }, 'Open');
    return h('span', { class: 'muted' }, member.id === cluster.node_id ? 'this one' : MISSING);
  };
  /** @type {Column<Member>[]} */
  const columns = [
    { label: 'Node', cell: (m) => link(path`#/nodes/${m.id}`, m.id) },
    { label: 'Role', cell: role },
    { label: 'Alarms', cell: alarms },
    { label: 'Lag (entries)', numeric: true, optional: true, cell: (m) => count(lag(cluster, m)) },
    { label: 'Disk free', numeric: true, optional: true, cell: diskFree },
    { label: 'Memory', numeric: true, optional: true, cell: (m) => memory(processes?.get(m.id)) },
    {
      label: 'Uptime',
      numeric: true,
      optional: true,
      cell: (m) => duration(processes?.get(m.id)?.uptime),
    },
    { label: 'Version', optional: true, cell: (m) => m.version || MISSING },
    { label: 'Console', optional: true, cell: consoleCell },
  ];
  return table({ label: 'Nodes', columns, rows: cluster.members, key: (m) => m.id });
}
