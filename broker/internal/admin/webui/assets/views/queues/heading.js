/** @import { Child } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { button, heading, tabs } from '../../ui/layout.js';

/**
 * Returns the heading and tabs of a queue's views.
 * @param {string} type of the queue
 * @param {string} vhost
 * @param {string} name
 * @param {Child} [actions]
 */
export function queueHeading(type, vhost, name, actions) {
  const overview = path`#/queues/${vhost}/${name}`;
  // The path has a fifth segment only on the later tabs; a queue may be named "messages" too.
  const tab = location.hash.split('?')[0].split('/')[4];
  const subtitle = `${type === 'stream' ? 'Stream' : 'Queue'} in vhost ${vhost}`;
  return [
    heading(name, { parent: ['Queues', '#/queues'], subtitle, actions }),
    tabs(
      [
        ['Overview', overview],
        ['Messages', `${overview}/messages`],
        ['Trace', `${overview}/trace`],
      ],
      { messages: 'Messages', trace: 'Trace' }[tab] ?? 'Overview',
    ),
  ];
}

/**
 * Returns the Redrive button, or a note for a user who may not publish. It is hidden until its view
 * finds dead letters.
 * @param {boolean} mayPublish
 * @param {() => void} onclick
 */
export function redriveAction(mayPublish, onclick) {
  const element = mayPublish
    ? button('Redrive', onclick)
    : h('small', { class: 'muted' }, 'Redrive needs the write permission on amq.default.');
  element.hidden = true;
  return element;
}
