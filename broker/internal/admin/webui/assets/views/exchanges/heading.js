/** @import { Child } from '../../lib/types.js' */
import { path } from '../../lib/url.js';
import { heading, tabs } from '../../ui/layout.js';

/**
 * Returns the heading and tabs of an exchange's views.
 * @param {string} vhost
 * @param {string} name
 * @param {'Overview' | 'Trace'} tab
 * @param {Child} [actions]
 */
export function exchangeHeading(vhost, name, tab, actions) {
  const overview = path`#/exchanges/${vhost}/${name}`;
  const subtitle = `Exchange in vhost ${vhost}`;
  return [
    heading(name, { parent: ['Exchanges', '#/exchanges'], subtitle, actions }),
    tabs(
      [
        ['Overview', overview],
        ['Trace', `${overview}/trace`],
      ],
      tab,
    ),
  ];
}
