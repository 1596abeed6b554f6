/** @import { Page } from '../../lib/page.js' */
/** @import { Preset } from '../../ui/table-field.js' */
/** @import { Parameter } from '../shovels/edit.js' */
import { put } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { tableField } from '../../ui/table-field.js';
import { refuseExisting } from '../admin/lookup.js';
import { editDialog, formRow, identityFields } from '../admin/parts.js';
import { uriField, uriHelp } from '../shovels/uri-field.js';

/** @type {Preset[]} */
// prettier-ignore
const OPTIONS = [
  { key: 'exchange', type: 'string', label: 'Exchange', example: 'its name on the upstream' },
  { key: 'queue', type: 'string', label: 'Queue', example: 'its name on the upstream' },
  { key: 'max-hops', type: 'number', label: 'Max hops', example: '1' },
  { key: 'expires', type: 'number', label: 'Queue expiry', example: 'milliseconds disconnected' },
  { key: 'message-ttl', type: 'number', label: 'Message TTL', example: 'milliseconds' },
  { key: 'queue-type', type: 'string', label: 'Queue type', example: 'classic, quorum' },
  { key: 'prefetch-count', type: 'number', label: 'Prefetch', example: '1000' },
  { key: 'reconnect-delay', type: 'number', label: 'Reconnect delay', example: 'seconds' },
  { key: 'trust-user-id', type: 'boolean', label: 'Trust user ID', example: 'true or false' },
  { key: 'resource-cleanup-mode', type: 'string', label: 'Cleanup', example: 'default, never' },
];

/**
 * @param {Page} page
 * @param {Parameter} [existing]
 */
export function editUpstream(page, existing) {
  const { uri, ...stored } = existing?.value ?? {};
  const { name, vhost } = identityFields(page.query.get('vhost'), existing);
  const uris = uriField('URI', uri);
  const options = tableField('Options', { value: stored, presets: OPTIONS });
  const effect = existing
    ? 'Saving a change restarts its links.'
    : 'Links start for the exchanges and queues whose policy names this upstream, or the set “all”.';
  editDialog(page, {
    title: existing ? 'Edit upstream' : 'Add upstream',
    content: [
      formRow(name, vhost),
      uris.element,
      uriHelp(!!existing),
      options.element,
      h('p', {}, effect),
    ],
    submit: existing ? 'Save' : 'Add',
    action: async () => {
      const id = existing ?? { vhost: vhost.value(), name: name.value() };
      const list = path`api/parameters/federation-upstream/${id.vhost}`;
      const extra = options.value();
      if ('uri' in extra) throw new Error('Options: set “uri” in the field above instead.');
      const value = { ...extra, uri: uris.parsed() };
      if (!existing) await refuseExisting(list, 'upstream', id.name);
      await put(list + path`/${id.name}`, { value });
      return `Saved the upstream ${id.name}.`;
    },
  });
}
