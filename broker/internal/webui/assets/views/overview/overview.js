/** @import { Page, View } from '../../lib/page.js' */
/** @import { ClusterEvent, Health } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { heading, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { diagnosis, eventSection, fromLeader, problemList } from './health.js';
import { loadProcesses, memberTable } from './members.js';
import { activity, loadTraffic, totals } from './traffic.js';
import { transferButton } from './transfer.js';

/** @type {View} */
export default function overviewView(page) {
  const subtitle = !page.is('monitoring') && 'Your vhosts and your own connections';
  return [
    heading('Overview', { subtitle }),
    page.live(
      (signal) => load(page, signal),
      (data) => render(page, data),
    ),
  ];
}

/**
 * @param {Page} page
 * @param {AbortSignal} signal
 */
async function load(page, signal) {
  const monitoring = page.is('monitoring');
  /** @type {Health | undefined} */
  const health = page.session.status_access ? await get('v1/problems', { signal }) : undefined;
  const cluster = health?.cluster;
  const [traffic, processes, events] = await Promise.all([
    fromLeader(cluster, () => loadTraffic(monitoring, signal)),
    monitoring ? fromLeader(cluster, () => loadProcesses(signal)) : undefined,
    monitoring && health
      ? /** @type {Promise<ClusterEvent[]>} */ (get('v1/events', { signal }))
      : [],
  ]);
  return { health, traffic, processes: processes?.data, events };
}

/**
 * @param {Page} page
 * @param {Awaited<ReturnType<typeof load>>} data
 */
function render(page, { health, traffic, processes, events }) {
  const own = health?.cluster.members.find((m) => m.id === health.cluster.node_id);
  const figures = traffic.data
    ? [totals(traffic.data.overview), activity(traffic.data, own?.amqp)]
    : emptyState('No message figures', traffic.failure);
  if (!health) return figures;
  const { problems, cluster } = health;
  // Other users cannot act on warnings, but should know why the broker does not work.
  if (!page.is('monitoring')) {
    return [problemList(problems.filter((p) => p.severity === 'critical')), figures];
  }
  const level = `Term ${cluster.term}, feature level ${cluster.feature_level}`;
  const actions = [h('small', { class: 'muted' }, level), transferButton(page, cluster)];
  return [
    diagnosis(health),
    figures,
    cluster.members.length > 0 && section('Nodes', memberTable(cluster, processes), { actions }),
    eventSection(events, cluster.node_id),
  ];
}
