/** @import { Page, View } from '../../lib/page.js' */
/** @import { ClusterEvent, Health } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { heading, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { diagnosis, eventSection, fromLeader, problemList } from './health.js';
import { loadProcesses, memberTable, otherConsoles } from './members.js';
import { stalledLoader, stalledSection } from './stalled.js';
import { activity, loadTraffic, totals } from './traffic.js';
import { transferButton } from './transfer.js';

/** @type {View} */
export default function overviewView(page) {
  const subtitle = !page.is('monitoring') && 'Your vhosts and your own connections';
  const loadStalled = stalledLoader();
  /** @type {Health | undefined} */
  let health;
  return [
    heading('Overview', { subtitle }),
    page.live(
      (signal) => load(page, loadStalled, signal),
      (data) => {
        health = data.health;
        return render(page, data);
      },
      { advice: () => health && otherConsoles(health.cluster) },
    ),
  ];
}

/**
 * @param {Page} page
 * @param {ReturnType<typeof stalledLoader>} loadStalled
 * @param {AbortSignal} signal
 */
async function load(page, loadStalled, signal) {
  const monitoring = page.is('monitoring');
  /** @type {Health | undefined} */
  const health = page.session.status_access ? await get('v1/problems', { signal }) : undefined;
  const cluster = health?.cluster;
  const [traffic, stalled, processes, events] = await Promise.all([
    fromLeader(cluster, () => loadTraffic(monitoring, signal)),
    fromLeader(cluster, () => loadStalled(signal)),
    monitoring ? fromLeader(cluster, () => loadProcesses(signal)) : undefined,
    monitoring && health
      ? /** @type {Promise<ClusterEvent[]>} */ (get('v1/events', { signal }))
      : [],
  ]);
  return { health, traffic, stalled: stalled.data ?? [], processes: processes?.data, events };
}

/**
 * @param {Page} page
 * @param {Awaited<ReturnType<typeof load>>} data
 */
function render(page, { health, traffic, stalled, processes, events }) {
  const own = health?.cluster.members.find((m) => m.id === health.cluster.node_id);
  const figures = traffic.data
    ? [totals(traffic.data.overview), stalledSection(stalled), activity(traffic.data, own?.amqp)]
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
