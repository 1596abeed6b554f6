/** @import { Page } from '../../lib/page.js' */
/** @import { JsonObject, Paged } from '../../lib/types.js' */
/** @import { Policy } from '../admin/types.js' */
/** @import { Kind } from './list.js' */
import { get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, duration, plural } from '../../lib/format.js';
import { asText } from '../../lib/json.js';
import { path } from '../../lib/url.js';
import { numberField, selectField, textField } from '../../ui/fields.js';
import { notice } from '../../ui/layout.js';
import { tableField } from '../../ui/table-field.js';
import { table } from '../../ui/table.js';
import { refuseExisting } from '../admin/lookup.js';
import { askFirst, editDialog, formRow, identityFields } from '../admin/parts.js';
import { lossNotice, previewPolicy } from '../trash/preview.js';
import { changePolicy } from './effects.js';

export const TARGETS = new Map([
  ['queues', 'queues'],
  ['classic_queues', 'classic queues'],
  ['quorum_queues', 'quorum queues'],
  ['streams', 'streams'],
  ['exchanges', 'exchanges'],
  ['all', 'queues and exchanges'],
]);

const PREVIEW_QUEUES = 5;

/**
 * @param {Page} page
 * @param {Kind} kind
 * @param {Policy} [existing]
 */
export function editPolicy(page, kind, existing) {
  const { name, vhost } = identityFields(page.query.get(`${kind.prefix}vhost`), existing);
  const pattern = textField('Pattern', {
    value: existing?.pattern,
    required: !existing,
    placeholder: '^orders\\.',
    hint: 'A regular expression that matches anywhere in a name unless it is anchored.',
  });
  const target = existing?.['apply-to'] ?? 'queues';
  const targets = TARGETS.has(target) ? [...TARGETS] : [...TARGETS, target];
  const applyTo = selectField('Applies to', targets, { value: target });
  const priority = numberField('Priority', {
    value: existing?.priority ?? 0,
    hint: kind.precedence,
  });
  const definition = tableField('Definition', { value: existing?.definition, presets: kind.keys });

  editDialog(page, {
    title: `${existing ? 'Edit' : 'Add'} ${kind.noun}`,
    content: [
      formRow(name, vhost),
      pattern.element,
      formRow(applyTo, priority),
      definition.element,
    ],
    submit: existing ? 'Save' : 'Add',
    action: async () => {
      const id = existing ?? { vhost: vhost.value(), name: name.value() };
      const list = path`api/${kind.resource}/${id.vhost}`;
      const body = {
        pattern: pattern.value(),
        'apply-to': applyTo.value(),
        priority: priority.value() ?? 0,
        definition: definition.value(),
      };
      if (Object.keys(body.definition).length === 0)
        throw new Error('Add at least one entry to the definition.');
      const checkName = async () => existing ?? refuseExisting(list, kind.noun, id.name);
      const save = async () => {
        await checkName();
        await changePolicy('PUT', list + path`/${id.name}`, body);
        return `Saved the ${kind.noun} ${id.name}.`;
      };
      const effects = body['apply-to'] === 'exchanges' ? [] : losses(body.definition);
      await checkName();
      const preview = await previewPolicy(list + path`/${id.name}`, body);
      if (effects.length + preview.losses.length === 0) return save();
      return askFirst(page, {
        title: `This ${kind.noun} can drop messages`,
        content: [
          lossNotice(preview),
          effects.length > 0 &&
            notice(
              'warning',
              h('strong', {}, 'It applies at once, also to messages that are already queued. '),
              effects.join(' '),
            ),
          await matchingQueues(id.vhost, body.pattern),
        ],
        submit: `Apply ${kind.noun}`,
        action: save,
      });
    },
  });
}

/**
 * Returns a sentence for each key that removes messages.
 * @param {JsonObject} definition
 */
function losses(definition) {
  /** @param {string} key */
  const number = (key) => Number(asText(definition[key]));
  const removed = 'are dropped or dead-lettered';
  const unless = 'unless the queue’s overflow mode rejects publishes instead';
  const effects = {
    'message-ttl': () => `New messages ${removed} after ${duration(number('message-ttl'))}.`,
    'max-length': () =>
      `Beyond ${plural(number('max-length'), 'message')}, the oldest ${removed}, ${unless}.`,
    'max-length-bytes': () =>
      `Beyond ${plural(number('max-length-bytes'), 'byte')}, the oldest messages ${removed}, ${unless}.`,
    'max-age': () =>
      `Streams lose their messages that are older than ${asText(definition['max-age'])}.`,
    expires: () =>
      `A queue that is unused for ${duration(number('expires'))} is deleted with its messages.`,
  };
  const sentences = Object.entries(effects).flatMap(([key, text]) =>
    key in definition ? text() : [],
  );
  if (sentences.length === 0 && definition.overflow === 'drop-head') {
    return [`In a queue that is over its length limit, the oldest messages ${removed}.`];
  }
  return sentences;
}

/**
 * Shows the longest queues whose names match a pattern.
 * @param {string} vhost
 * @param {string} pattern
 */
async function matchingQueues(vhost, pattern) {
  const query = {
    name: `(?-i)${pattern}`, // a list's filter ignores case, but a policy does not
    use_regex: true,
    page: 1,
    page_size: PREVIEW_QUEUES,
    sort: 'messages',
    sort_reverse: true,
    columns: 'name,messages',
  };
  /** @type {Paged<{name: string, messages: number}> | undefined} */
  const queues = await get(path`api/queues/${vhost}`, { query }).catch(() => undefined);
  if (!queues) return undefined; // saving reports what is wrong with the pattern
  const { items, filtered_count: total } = queues;
  return [
    h(
      'p',
      {},
      `The pattern matches ${plural(total, 'queue')} now.`,
      total > items.length && ' These are the longest:',
    ),
    total > 0 &&
      table({
        label: 'Matching queues',
        rows: items,
        columns: [
          { label: 'Queue', cell: (queue) => queue.name },
          { label: 'Messages', numeric: true, cell: (queue) => count(queue.messages) },
        ],
      }),
  ];
}
