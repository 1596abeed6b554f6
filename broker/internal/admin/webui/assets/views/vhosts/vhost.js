/** @import { Page, View } from '../../lib/page.js' */
/** @import { Vhost } from '../admin/types.js' */
import { h } from '../../lib/dom.js';
import { count, rate } from '../../lib/format.js';
import { vhostNames } from '../../lib/session.js';
import { path, withQuery } from '../../lib/url.js';
import { button, facts, grid, heading, section, tiles } from '../../ui/layout.js';
import { countOf } from '../admin/lookup.js';
import { tagBadges } from '../admin/parts.js';
import { permissionSections } from '../admin/permissions.js';
import { limitsSection, loadLimits } from '../limits/limits.js';
import { DELAY_HEADER, deleteVhost, editVhost, loadVhost, toggleProtection } from './actions.js';
import { trashTimeText } from './trash-time.js';

/** @type {View} */
export default async function vhostView(page) {
  const [name] = page.params;
  // A missing vhost is one error, not one in each section.
  const [names] = await Promise.all([vhostNames(), loadVhost(name, page.signal)]);
  const open = names.includes(name);
  /** @param {string} label */
  const listLink = (label) =>
    h(
      'a',
      { class: 'button', href: withQuery(`#/${label.toLowerCase()}`, { vhost: name }) },
      label,
    );
  return [
    heading(name, {
      parent: ['Vhosts', '#/vhosts'],
      subtitle: !open && 'You need a permission in this vhost to see its queues and exchanges.',
      actions: open && ['Queues', 'Exchanges', 'Policies'].map(listLink),
    }),
    page.live(
      (signal) =>
        Promise.all([
          loadVhost(name, signal),
          loadLimits('vhost', name, signal),
          countOf(path`api/vhosts/${name}/connections`, signal),
          open ? countOf(path`api/queues/${name}`, signal) : undefined,
        ]),
      ([vhost, limits, connections, queues]) => [
        totals(vhost, connections, queues),
        grid(settings(page, vhost), limitsSection(page, 'vhost', name, limits)),
      ],
    ),
    page.is('administrator') && permissionSections(page, { vhost: name }),
  ];
}

/**
 * @param {Vhost} vhost
 * @param {number} connections
 * @param {number | undefined} queues undefined if they are hidden
 */
function totals(vhost, connections, queues) {
  const query = { vhost: vhost.name };
  const delayed = vhost.messages_delayed ? `and ${count(vhost.messages_delayed)} delayed` : '';
  return tiles([
    {
      label: 'Queues',
      value: count(queues),
      href: queues === undefined ? undefined : withQuery('#/queues', query),
    },
    { label: 'Connections', value: count(connections), href: withQuery('#/connections', query) },
    { label: 'Ready', value: count(vhost.messages_backlog ?? vhost.messages_ready), note: delayed },
    { label: 'Unacked', value: count(vhost.messages_unacknowledged) },
    { label: 'Published', value: rate(vhost.message_stats?.publish_details?.rate) },
    { label: 'Delivered', value: rate(vhost.message_stats?.deliver_get_details?.rate) },
  ]);
}

/**
 * @param {Page} page
 * @param {Vhost} vhost
 */
function settings(page, vhost) {
  const isProtected = vhost.protected_from_deletion;
  const admin = page.is('administrator');
  return section(
    'Settings',
    [
      facts([
        ['Description', vhost.description],
        ['Tags', tagBadges(vhost.tags)],
        ['Default queue type', vhost.default_queue_type],
        ['The header x-delay acts', DELAY_HEADER.get(vhost.delay_header)],
        ['Trash time', vhost.trash_ms !== undefined && trashTimeText(vhost.trash_ms)],
        ['Protected from deletion', isProtected ? 'Yes' : 'No'],
      ]),
      admin &&
        h(
          'div',
          { class: 'actions' },
          button(isProtected ? 'Remove protection' : 'Protect from deletion', () =>
            toggleProtection(page, vhost),
          ),
          !isProtected &&
            button('Delete vhost', () => deleteVhost(page, vhost.name), { kind: 'danger' }),
        ),
    ],
    { actions: admin && button('Edit settings', () => editVhost(page, vhost)) },
  );
}
