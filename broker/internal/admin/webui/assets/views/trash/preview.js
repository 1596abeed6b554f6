// What the server predicts that a change does to stored messages.

/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject } from '../../lib/types.js' */
/** @import { Preview } from './types.js' */
import { post } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { errorText, plural } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { notice } from '../../ui/layout.js';
import { trashLink } from './links.js';

/** @type {(cause: string) => Preview} */
const unchecked = (cause) => ({
  messages: 0,
  final: 0,
  losses: [`this may delete messages for good, because the check failed: ${cause}`],
});

/**
 * @param {string} vhost
 * @param {'purge' | 'delete_queues' | 'delete_messages' | 'delete_exchanges' | 'delete_vhost'} action
 * @param {{names?: string[], limit?: number}} [selection]
 * @returns {Promise<Preview>} never rejected: without an answer, it assumes the worst
 */
export async function previewRemoval(vhost, action, selection) {
  try {
    return await post(path`api/removals/${vhost}/preview`, { action, ...selection });
  } catch (error) {
    return unchecked(errorText(error));
  }
}

/**
 * @param {string} target the path of a policy
 * @param {JsonObject} body that of the PUT, or {delete: true}
 * @returns {Promise<Preview>} rejected if the change would be refused
 */
export async function previewPolicy(target, body) {
  /** @type {Preview | {losses: undefined}} */
  const preview = await post(`${target}/preview`, body);
  return preview.losses ? preview : unchecked('the leader runs an older release');
}

/** @type {Preview} */
export const NO_REMOVAL = { messages: 0, final: 0, losses: [] };

/**
 * Previews an action on the queues of any vhosts.
 * @param {{vhost: string, name: string}[]} queues
 * @param {'purge' | 'delete_queues'} action
 */
export async function previewQueues(queues, action) {
  let all = NO_REMOVAL;
  for (const vhost of new Set(queues.map((queue) => queue.vhost))) {
    const names = queues.filter((queue) => queue.vhost === vhost).map((queue) => queue.name);
    const { messages, final, losses } = await previewRemoval(vhost, action, { names });
    all = {
      messages: all.messages + messages,
      final: all.final + final,
      losses: [...all.losses, ...losses],
    };
  }
  return all;
}

/** @param {Pick<Preview, 'losses'>} preview */
export function lossNotice({ losses }) {
  /** @param {string} text */
  const sentence = (text) => h('div', {}, errorText(text).replace(/\.?$/, '.'));
  return losses.length > 0 && notice('danger', losses.map(sentence));
}

/**
 * Says which messages of a removal can be restored.
 * @param {Preview} preview
 */
export function removalNotice(preview) {
  const kept = preview.messages - preview.final;
  return [
    lossNotice(preview),
    kept > 0 &&
      h('p', {}, `An administrator can restore ${plural(kept, 'message')} from the trash.`),
  ];
}

/**
 * Returns the sentence that follows a removal, if the trash keeps any of its messages.
 * @param {Page} page
 * @param {Preview} preview
 * @param {{vhost: string, queue: string}} [only]
 */
export const undoHint = (page, { messages, final }, only) =>
  page.is('administrator') &&
  messages > final && [
    ` You can restore ${final > 0 ? 'some of ' : ''}the messages; `,
    trashLink('see the trash', only),
    '.',
  ];
