/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject } from '../../lib/types.js' */
/** @import { Preset } from '../../ui/table-field.js' */
import { put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { tableField } from '../../ui/table-field.js';
import { refuseExisting } from '../admin/lookup.js';
import { editDialog, formRow, identityFields } from '../admin/parts.js';
import { endField, endKeys } from './end-field.js';
import { uriHelp } from './uri-field.js';

/** @typedef {{vhost: string, name: string, value: JsonObject}} Parameter */

/** @type {Preset[]} */
// prettier-ignore
const OPTIONS = [
  { key: 'src-prefetch-count', type: 'number', label: 'Prefetch', example: '1000' },
  { key: 'src-delete-after', type: 'string', label: 'Delete after', example: 'queue-length, or a number' },
  { key: 'ack-mode', type: 'string', label: 'Ack mode', example: 'on-confirm, no-ack' },
  { key: 'reconnect-delay', type: 'number', label: 'Reconnect delay', example: 'seconds' },
  { key: 'dest-unroutable', type: 'string', label: 'Unroutable messages', example: 'wait or drop' },
  { key: 'dest-keep-route', type: 'boolean', label: 'Keep route', example: 'true or false' },
  { key: 'dest-add-forward-headers', type: 'boolean', label: 'Forward headers', example: 'true or false' },
  { key: 'dest-queue-args', type: 'JSON', label: 'Destination arguments', example: '{"x-queue-type": "quorum"}' },
];

const END_KEYS = new Set([...endKeys('src'), ...endKeys('dest')]);

/**
 * @param {Page} page
 * @param {Parameter} [existing]
 */
export function editShovel(page, existing) {
  const stored = existing?.value ?? {};
  const { name, vhost } = identityFields(page.query.get('vhost'), existing);
  const ends = [endField('src', stored), endField('dest', stored)];
  vhost.element.addEventListener('change', () => {
    for (const end of ends)
      end.suggestUri(vhost.value() === '/' ? 'amqp://' : path`amqp:///${vhost.value()}`);
  });
  const options = tableField('Options', {
    value: Object.fromEntries(Object.entries(stored).filter(([key]) => !END_KEYS.has(key))),
    presets: OPTIONS,
  });
  editDialog(page, {
    title: existing ? 'Edit shovel' : 'Add shovel',
    content: [
      formRow(name, vhost),
      ends.map((end) => end.element),
      uriHelp(!!existing),
      options.element,
      h(
        'p',
        {},
        existing
          ? 'Saving a change restarts the shovel.'
          : 'The shovel starts at once, and removes the messages that it moves from a source queue.',
      ),
    ],
    submit: existing ? 'Save' : 'Add',
    action: async () => {
      const id = existing ?? { vhost: vhost.value(), name: name.value() };
      const list = path`api/parameters/shovel/${id.vhost}`;
      const extra = options.value();
      const misplaced = Object.keys(extra).find((key) => END_KEYS.has(key));
      if (misplaced) throw new Error(`Options: set “${misplaced}” in the fields above instead.`);
      const value = { ...extra, ...ends[0].value(), ...ends[1].value() };
      if (!existing) await refuseExisting(list, 'shovel', id.name);
      await put(list + path`/${id.name}`, { value });
      return `Saved the shovel ${id.name}.`;
    },
  });
}
