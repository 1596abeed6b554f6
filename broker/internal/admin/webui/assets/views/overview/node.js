/** @import { Page, View } from '../../lib/page.js' */
/** @import { Cluster, ClusterEvent, Diagnostics, Health, Member, Process } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, count, dateTime, duration } from '../../lib/format.js';
import { facts, heading, section, tiles } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { eventSection, fromLeader, problemList } from './health.js';
import { NODE_PREFIX, answers, consoleOf, diskFree, lag, loadProcesses, role } from './members.js';
import { transferButton } from './transfer.js';

/** @type {View} */
export default function nodeView(page) {
  const [name] = page.params;
  const id = name.startsWith(NODE_PREFIX) ? name.slice(NODE_PREFIX.length) : name;
  return [
    heading(`Node ${id}`, { parent: ['Overview', '#/'] }),
    page.live(load, (data) => render(page, id, data)),
  ];
}

/** @param {AbortSignal} signal */
async function load(signal) {
  /** @type {[Health, Diagnostics[], ClusterEvent[]]} */
  const [health, diagnostics, events] = await Promise.all([
    get('v1/problems', { signal }),
    get('v1/diagnostics', { signal }),
    get('v1/events', { signal }),
  ]);
  const processes = await fromLeader(health.cluster, () => loadProcesses(signal));
  return { ...health, diagnostics, events, processes: processes.data };
}

/**
 * @param {Page} page
 * @param {string} id
 * @param {Awaited<ReturnType<typeof load>>} data
 */
function render(page, id, { problems, cluster, diagnostics, events, processes }) {
  const named = cluster.members.filter((m) => m.id === id); // two while the node is being replaced
  const member = named.find(answers) ?? named.at(0);
  if (!member) return emptyState('The cluster has no such node', 'It may have been removed.');
  const process = processes?.get(id);
  const figures = diagnostics.find((d) => d.node_id === id);
  return [
    problemList(problems.filter((p) => p.nodes.length === 0 || p.nodes.includes(id))),
    actions(page, cluster, member),
    summary(cluster, member, process),
    h(
      'div',
      { class: 'thirds' },
      section('Cluster', membership(cluster, member)),
      section('Addresses', addresses(member)),
      figures && section('Process', processFacts(figures, cluster.node_id, process)),
    ),
    eventSection(
      events.filter((event) => event.node === id),
      cluster.node_id,
    ),
  ];
}

/**
 * @param {Cluster} cluster
 * @param {Member} member
 * @param {Process} [process]
 */
function summary(cluster, member, process) {
  const { mem_used: used, mem_limit: limit, uptime } = process ?? {};
  const minimum = member.min_disk_free;
  return tiles([
    { label: 'Role', value: role(member) },
    { label: 'Lag', value: count(lag(cluster, member)), note: 'log entries' },
    { label: 'Memory', value: bytes(used), note: limit && `of ${bytes(limit)}` },
    {
      label: 'Disk free',
      value: diskFree(member),
      note: minimum > 0 && `alarm below ${bytes(minimum)}`,
    },
    { label: 'Uptime', value: duration(uptime) },
  ]);
}

/**
 * @param {Cluster} cluster
 * @param {Member} member
 */
function membership(cluster, member) {
  const supported = member.supported_feature_level;
  return facts([
    ['Version', member.version],
    ['Feature level', supported > 0 && `${cluster.feature_level} (supports ${supported})`],
    ['Leader', cluster.leader ? `${cluster.leader} in term ${cluster.term}` : 'none'],
    ['Committed index', answers(member) && count(member.commit_index)],
    ['Applied index', answers(member) && count(member.applied_index)],
    ['TLS between nodes', member.cluster_tls],
  ]);
}

/**
 * @param {Page} page
 * @param {Cluster} cluster
 * @param {Member} member
 */
function actions(page, cluster, member) {
  const href = consoleOf(cluster, member);
  const controls = [
    href && h('a', { class: 'button', href }, 'Open its console'),
    answers(member) && transferButton(page, cluster, member.id),
  ];
  return controls.some(Boolean) && h('div', { class: 'actions', 'data-key': 'actions' }, controls);
}

/** @param {Member} member */
function addresses(member) {
  /** @param {string} address */
  const code = (address) => address && h('code', {}, address);
  return facts([
    ['AMQP', code(member.amqp)],
    ['Native', code(member.native)],
    ['HTTP', code(member.http)],
    ['Raft', code(member.raft)],
    ['Gossip', code(member.gossip)],
  ]);
}

/**
 * @param {Diagnostics} figures
 * @param {string} observer the node whose clock is the reference
 * @param {Process} [process]
 */
function processFacts(figures, observer, process) {
  const { last_minute, clock, certificates = [] } = figures;
  const { syncs, sync_seconds } = last_minute ?? figures;
  /** @type {(used?: number, limit?: number) => string | undefined} */
  const usage = (used, limit) => (limit ? `${count(used)} of ${count(limit)}` : undefined);
  return facts([
    ['Process ID', process?.os_pid],
    ['CPUs', process?.processors],
    ['Goroutines', process && count(process.proc_used)],
    ['Client sockets', usage(process?.sockets_used, process?.sockets_total)],
    ['Open files', usage(figures.open_files, figures.open_file_limit)],
    [
      last_minute ? 'Mean fsync, last minute' : 'Mean fsync time',
      sync_seconds > 0 && duration((sync_seconds / syncs) * 1000),
    ],
    ['Clock', clock && figures.node_id !== observer && skew(clock, observer)],
    [
      'Certificates',
      certificates.length > 0 &&
        certificates.map((c) => h('div', {}, `${c.use}: valid until ${dateTime(c.not_after)}`)),
    ],
  ]);
}

/**
 * @param {NonNullable<Diagnostics['clock']>} clock
 * @param {string} observer
 */
function skew({ offset_seconds: offset, error_seconds: error }, observer) {
  if (Math.abs(offset) <= error) return `agrees with ${observer}`;
  return `${duration(Math.abs(offset) * 1000)} ${offset < 0 ? 'behind' : 'ahead of'} ${observer}`;
}
