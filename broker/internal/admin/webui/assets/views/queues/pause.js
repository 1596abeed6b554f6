// The button that pauses and resumes a queue.

/** @import { Page } from '../../lib/page.js' */
/** @import { Json } from '../../lib/types.js' */
import { put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, duration } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { button, notice } from '../../ui/layout.js';

const ACTIONS = {
  pause: {
    label: 'Pause',
    done: 'Paused',
    effect:
      'No message is delivered until the queue is resumed. It still accepts messages, TTLs keep ' +
      'running, and consumers can acknowledge what they hold.',
  },
  resume: { label: 'Resume', done: 'Resumed', effect: 'Its consumers receive messages again.' },
};

/** @typedef {{arguments: Record<string, Json>, effective_policy_definition: Record<string, Json>}} Settings */

/**
 * Names a queue's TTL and length limits, which a pause does not suspend.
 * @param {Settings} queue
 */
export function bounds(queue) {
  /** @type {(key: string, describe: (value: number) => string) => string[]} */
  const bound = (key, describe) => {
    const values = [queue.arguments[`x-${key}`], queue.effective_policy_definition[key]]
      .map((value) => Number(asText(value ?? -1)))
      .filter((value) => value >= 0);
    return values.length > 0 ? [describe(Math.min(...values))] : [];
  };
  return [
    ...bound('message-ttl', (ms) => `a message TTL of ${duration(ms)}`),
    ...bound('max-length', (n) => `a length limit of ${count(n)}`),
    ...bound('max-length-bytes', (n) => `a length limit of ${count(n)} bytes`),
  ].join(' and ');
}

/**
 * Returns the buttons, which are hidden until show is called with the queue.
 * @param {Page} page
 */
export function pauseButtons(page) {
  let limits = '';
  const warning = () =>
    limits !== '' &&
    notice('warning', `The queue has ${limits}, so it can lose messages while it is paused.`);
  const [pause, resume] = [actionButton(page, 'pause', warning), actionButton(page, 'resume')];
  /** @param {Settings & {state: string}} queue */
  const show = (queue) => {
    limits = bounds(queue);
    pause.hidden = queue.state === 'paused';
    resume.hidden = queue.state !== 'paused';
  };
  return { elements: [pause, resume], show };
}

/**
 * @param {Page} page
 * @param {keyof typeof ACTIONS} action
 * @param {() => HTMLElement | false} [warning]
 */
function actionButton(page, action, warning) {
  const [vhost, name] = page.params;
  const { label, done, effect } = ACTIONS[action];
  const element = button(label, () =>
    formDialog({
      title: `${label} queue ${name}?`,
      submit: label,
      content: [h('p', {}, effect), warning?.()],
      action: async () => {
        await put(path`api/queues/${vhost}/${name}/${action}`, {});
        page.refresh();
        return `${done} queue ${name}.`;
      },
    }),
  );
  element.hidden = true;
  return element;
}
