/** @import { Page, View } from '../../lib/page.js' */
/** @import { Child } from '../../lib/types.js' */
/** @import { ImportReport } from '../admin/types.js' */
import { post, request } from '../../lib/api.js';
import { h, update } from '../../lib/dom.js';
import { bytes, dateTime, errorText } from '../../lib/format.js';
import { vhostNames } from '../../lib/session.js';
import { path } from '../../lib/url.js';
import { confirmDialog } from '../../ui/dialog.js';
import { saveFile } from '../../ui/download.js';
import { labelled, selectField } from '../../ui/fields.js';
import { grid, heading, notice, section } from '../../ui/layout.js';
import { lossNotice } from '../trash/preview.js';
import { reportView } from './report.js';

const MAX_FILE_BYTES = 64 * 1024 * 1024;

/** @type {View} */
export default async function definitionsView(page) {
  const vhosts = await vhostNames();
  const result = h('div', { class: 'live-status' });
  return [
    heading('Definitions', {
      subtitle:
        'Users, vhosts, permissions, policies, shovels, queues, exchanges and bindings in RabbitMQ’s JSON format, without messages.',
    }),
    grid(exportSection(vhosts), importSection(page, vhosts, result)),
    result,
  ];
}

/** @type {(vhost: string) => string} */
const definitionsPath = (vhost) => (vhost ? path`api/definitions/${vhost}` : 'api/definitions');

/** @param {string[]} vhosts */
function exportSection(vhosts) {
  const vhost = selectField('Export from', [['', 'The whole cluster'], ...vhosts]);
  const download = async () => {
    const name = [
      'warren',
      vhost.value().replace(/[^\w.-]/g, '_'),
      dateTime(Date.now()).slice(0, 10),
    ];
    const file = await (
      await request('GET', definitionsPath(vhost.value()), { slow: true })
    ).blob();
    saveFile(file, `${name.filter(Boolean).join('-')}.json`);
  };
  const secrets = h(
    'p',
    { class: 'muted' },
    'The file holds password hashes and the passwords of shovels. Keep it secret.',
  );
  return section('Export', inlineForm([vhost.element, secrets], 'Download', download));
}

/**
 * @param {Page} page
 * @param {string[]} vhosts
 * @param {HTMLElement} result shows the report of the last import
 */
function importSection(page, vhosts, result) {
  const input = h('input', { type: 'file', required: true });
  const vhost = selectField('Import into', [['', 'The vhosts that the file names'], ...vhosts]);
  const check = async () => {
    const [file] = input.files ?? [];
    if (file.size > MAX_FILE_BYTES) {
      throw new Error(
        `The file has ${bytes(file.size)}, and the limit is ${bytes(MAX_FILE_BYTES)}. Split it.`,
      );
    }
    // A copy, so that the bytes that were checked are imported even if the file changes.
    const content = new Blob([await file.arrayBuffer().catch(unreadable)]);
    const into = vhost.value();
    /** @type {(query: {dry_run?: true, report?: true}) => Promise<ImportReport>} */
    const send = (query) => post(definitionsPath(into), content, { query });
    const plan = await send({ dry_run: true });
    if (page.signal.aborted) return;
    confirmDialog({
      title: `Import ${file.name}${into && ` into ${into}`}?`,
      content: [reportView(plan), risks(plan)],
      submit: 'Import',
      action: async () => {
        update(result, section(`Imported ${file.name}`, reportView(await send({ report: true }))));
        return 'Imported the definitions.';
      },
    });
  };
  const fields = [
    labelled('File', input, 'The check lists what would change, and then asks whether to import.'),
    vhost.element,
  ];
  return section('Import', inlineForm(fields, 'Check file', check));
}

/** @returns {never} */
function unreadable() {
  throw new Error('The browser cannot read the file. If it has changed, choose it again.');
}

/**
 * Returns a warning for each section whose changes do more than add an object.
 * @param {ImportReport} plan
 */
function risks({ counts, links = [], losses = [] }) {
  /** @param {string} name */
  const changes = (name) => counts[name]?.created > 0 || counts[name]?.updated > 0;
  const sentences = [
    counts.users?.updated > 0 &&
      'Replaced users get the passwords and tags in the file. If you are one of them, that can lock you out.',
    changes('parameters') && 'Shovels start at once, with the URIs in the file.',
    ...links.map(({ name, reason }) => `${name}: ${reason}.`),
  ].filter(Boolean);
  return [
    lossNotice({ losses }),
    sentences.length > 0 && notice('warning', sentences.join(' ')),
    h('p', { class: 'muted' }, 'Objects that the file does not name stay as they are.'),
  ];
}

/**
 * Returns a form that runs one action at a time and shows its error.
 * @param {Child} content
 * @param {string} submit
 * @param {() => Promise<void>} action
 */
function inlineForm(content, submit, action) {
  const problem = h('div', { class: 'live-status admin-problems' });
  const form = h(
    'form',
    { class: 'stack' },
    content,
    problem,
    h('div', { class: 'actions' }, h('button', { type: 'submit', class: 'primary' }, submit)),
  );
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    if (form.ariaBusy) return;
    form.ariaBusy = 'true';
    update(problem);
    await action().catch((error) => update(problem, notice('danger', errorText(error))));
    form.ariaBusy = null;
  });
  return form;
}
