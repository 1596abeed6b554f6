/** @import { Page, View } from '../../lib/page.js' */
/** @import { ClusterEvent, Health } from './types.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import {
  DAY,
  HOUR,
  RECENT,
  chosenRange,
  historyCharts,
  loadHistory,
  rangeButtons,
} from '../../ui/history.js';
import { grid, heading, section } from '../../ui/layout.js';
import { emptyState } from '../../ui/states.js';
import { behindSection, loadBehind } from './behind.js';
import { discardingSection, loadDiscarding } from './discarding.js';
import { diagnosis, eventSection, fromLeader, problemList } from './health.js';
import { loadProcesses, memberTable, otherConsoles } from './members.js';
import { loadStalled, stalledSection } from './stalled.js';
import { activity, loadTraffic, totals } from './traffic.js';
import { transferButton } from './transfer.js';

const RANGES = [RECENT, HOUR, DAY];
/** Finding the worst queues makes the leader examine every queue. */
const QUEUES_INTERVAL_MS = 30_000;

/** @type {View} */
export default function overviewView(page) {
  const subtitle = !page.is('monitoring') && 'Your vhosts and your own connections';
  const loadQueues = queuesLoader();
  /** @type {Health | undefined} */
  let health;
  return [
    heading('Overview', { subtitle }),
    page.live(
      (signal) => load(page, loadQueues, signal),
      (data) => {
        health = data.health;
        return render(page, data);
      },
      { advice: () => health && otherConsoles(health.cluster) },
    ),
  ];
}

/** Returns a function that loads the queues that need attention, and reuses its result for a while. */
function queuesLoader() {
  /** @type {[Awaited<ReturnType<typeof loadStalled>>, Awaited<ReturnType<typeof loadBehind>>, Awaited<ReturnType<typeof loadDiscarding>>?]} */
  let lists = [[], []];
  let due = 0;
  return async (/** @type {AbortSignal} */ signal) => {
    if (performance.now() >= due) {
      lists = [await loadStalled(signal), await loadBehind(signal), await loadDiscarding(signal)];
      due = performance.now() + QUEUES_INTERVAL_MS;
    }
    return lists;
  };
}

/**
 * @param {Page} page
 * @param {ReturnType<typeof queuesLoader>} loadQueues
 * @param {AbortSignal} signal
 */
async function load(page, loadQueues, signal) {
  const monitoring = page.is('monitoring');
  /** @type {Health | undefined} */
  const health = page.session.status_access ? await get('v1/problems', { signal }) : undefined;
  const cluster = health?.cluster;
  const range = chosenRange(page, RANGES);
  const [traffic, history, queues, processes, events] = await Promise.all([
    fromLeader(cluster, () => loadTraffic(monitoring, signal)),
    fromLeader(cluster, () => loadHistory('api/history', range, signal)),
    fromLeader(cluster, () => loadQueues(signal)),
    monitoring ? fromLeader(cluster, () => loadProcesses(signal)) : undefined,
    monitoring && health
      ? /** @type {Promise<ClusterEvent[]>} */ (get('v1/events', { signal }))
      : [],
  ]);
  const [stalled, behind, discarding] = queues.data ?? [[], []];
  return {
    health,
    traffic,
    range,
    history: history.data ?? [],
    stalled,
    behind,
    discarding,
    processes: processes?.data,
    events,
  };
}

/**
 * @param {Page} page
 * @param {Awaited<ReturnType<typeof load>>} data
 */
function render(page, data) {
  const { health, traffic, range, history, stalled, behind, discarding, processes, events } = data;
  const own = health?.cluster.members.find((m) => m.id === health.cluster.node_id);
  const ranges = rangeButtons(page, RANGES, range);
  const longer = range !== RECENT && historyCharts(history);
  const figures = traffic.data
    ? [
        totals(traffic.data.overview),
        discardingSection(discarding),
        behindSection(behind),
        stalledSection(stalled),
        longer
          ? [ranges, grid(longer.rates, longer.backlog)]
          : activity(traffic.data, history, ranges, own?.amqp),
      ]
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
