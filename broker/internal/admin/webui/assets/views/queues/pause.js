// The button that pauses and resumes a queue.

/** @import { Page } from '../../lib/page.js' */
import { put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { button } from '../../ui/layout.js';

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

/**
 * Returns the buttons, which are hidden until show is called with the queue's state.
 * @param {Page} page
 */
export function pauseButtons(page) {
  const [pause, resume] = [actionButton(page, 'pause'), actionButton(page, 'resume')];
  /** @param {string} state */
  const show = (state) => {
    pause.hidden = state === 'paused';
    resume.hidden = state !== 'paused';
  };
  return { elements: [pause, resume], show };
}

/**
 * @param {Page} page
 * @param {keyof typeof ACTIONS} action
 */
function actionButton(page, action) {
  const [vhost, name] = page.params;
  const { label, done, effect } = ACTIONS[action];
  const element = button(label, () =>
    formDialog({
      title: `${label} queue ${name}?`,
      submit: label,
      content: h('p', {}, effect),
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
