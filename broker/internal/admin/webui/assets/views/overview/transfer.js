/** @import { Page } from '../../lib/page.js' */
/** @import { Cluster } from './types.js' */
import { post } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { confirmDialog } from '../../ui/dialog.js';
import { selectField } from '../../ui/fields.js';
import { button } from '../../ui/layout.js';

/** A node reuses its diagnosis for this long, so an earlier reload could show the old leader. */
const DIAGNOSIS_AGE_MS = 1000;

/**
 * Returns the button that transfers leadership, if the user may and a follower can take over.
 * @param {Page} page
 * @param {Cluster} cluster
 * @param {string} [successor] the follower that is selected at first
 */
export function transferButton(page, cluster, successor) {
  const followers = cluster.members.filter((m) => m.state === 'follower').map((m) => m.id);
  const possible = page.is('administrator') && cluster.leader !== '' && followers.length > 0;
  return (
    possible && button('Transfer leadership', () => ask(page, cluster.leader, followers, successor))
  );
}

/**
 * @param {Page} page
 * @param {string} leader
 * @param {string[]} followers
 * @param {string} [successor]
 */
function ask(page, leader, followers, successor) {
  const target = selectField('New leader', [['', 'The most up-to-date follower'], ...followers], {
    value: successor,
  });
  const effect =
    `${leader} stops leading. From feature level 5, AMQP connections only pause. Other clients ` +
    'must reconnect, and their unacknowledged messages are delivered again. No confirmed message ' +
    'is lost, but the charts start again.';
  confirmDialog({
    title: 'Transfer leadership?',
    content: [h('p', {}, effect), target.element],
    submit: 'Transfer',
    action: async () => {
      /** @type {{leader: string}} */
      const result = await post('v1/cluster/transfer-leader', { node: target.value() });
      setTimeout(() => page.refresh(), DIAGNOSIS_AGE_MS);
      return `${result.leader} is the leader.`;
    },
  });
}
