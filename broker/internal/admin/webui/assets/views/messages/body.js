// Shows a message's body as JSON, text or a hex dump.

/** @import { Child } from '../../lib/types.js' */
/** @import { Source } from './peek.js' */
/** @import { DecodedBody, Message } from './types.js' */
import { h, replace, update } from '../../lib/dom.js';
import { bytes, errorText } from '../../lib/format.js';
import { saveFile } from '../../ui/download.js';
import { button, notice } from '../../ui/layout.js';
import { decodeText, hexDump, indentJSON, isBinary } from './formats.js';
import { contentOf, payloadOf, readAgain, readBody } from './peek.js';
import { visible } from './visible.js';

/** The bytes shown at first, and after each "Load more". Only a download has the rest. */
const SHOWN_BYTES = [64 << 10, 256 << 10, 1 << 20];
/** Up to 16 Ki characters that end at a line feed if possible. */
const BLOCK = /.{1,16384}$|.{1,16384}\n|.{1,16384}/gsu;

/** @typedef {'JSON' | 'Text' | 'Hex'} Format */

/**
 * @param {Source} source
 * @param {Message} message
 * @param {AbortSignal} signal
 */
export function bodyViewer(source, message, signal) {
  return payloadViewer(
    message.payload_bytes,
    payloadOf(message),
    `message-${message.sequence}.bin`,
    (known, size) => readBody(source, message, known, size, signal),
    message.amqp10_body && {
      body: message.amqp10_body,
      read: (truncate) => readAgain(source, message, { truncate }, signal),
    },
  );
}

/**
 * @param {number} size of the whole body, in bytes
 * @param {Uint8Array} data its beginning
 * @param {string} fileName of a download
 * @param {(known: Uint8Array, size: number) => ReturnType<typeof readBody>} extend
 * @param {{body: DecodedBody, read: (size: number) => Promise<Message>}} [amqp10] what JSON and
 *   Text show instead of data, and how to read a longer beginning of both
 */
export function payloadViewer(size, data, fileName, extend, amqp10) {
  if (size === 0) return h('p', { class: 'muted' }, 'The body is empty.');
  const toolbar = h('div', { class: 'toolbar' });
  const content = h('pre', {
    class: 'message-body',
    tabindex: 0,
    role: 'group',
    'aria-label': 'Body',
  });
  const remarks = h('div', { class: 'toolbar live-status' });
  const status = h('div', { class: 'live-status' });
  const element = h('div', { class: 'stack tight' }, toolbar, content, remarks, status);
  /** @type {Format | undefined} */
  let chosen;
  let sections = amqp10?.body;

  /** @param {() => Promise<void>} work */
  const whileBusy = async (work) => {
    if (element.ariaBusy) return;
    element.ariaBusy = 'true';
    update(status, h('progress', { 'aria-label': 'Loading the body' }));
    try {
      await work();
      update(status);
    } catch (error) {
      update(status, notice('warning', errorText(error)));
    }
    element.ariaBusy = null;
  };
  const nextSize = () => SHOWN_BYTES.find((limit) => limit > data.length);
  const loadMore = () =>
    whileBusy(async () => {
      const wanted = nextSize() ?? data.length;
      const longer = await amqp10?.read(wanted);
      data = longer ? payloadOf(longer) : await extend(data, wanted);
      sections = longer?.amqp10_body;
      render();
    });
  const download = () =>
    whileBusy(async () => {
      const body = await extend(data, size);
      saveFile(new Blob([body], { type: 'application/octet-stream' }), fileName);
    });

  /** @type {(format: Format, pressed: boolean) => Child} */
  const formatButton = (format, pressed) => {
    const onclick = () => {
      chosen = format;
      render();
    };
    return h(
      'button',
      { type: 'button', 'aria-pressed': String(pressed), 'data-key': format, onclick },
      format,
    );
  };

  const render = () => {
    const truncated = data.length < size;
    const partial = sections?.truncated ?? truncated;
    const decoded = decodeText(sections ? contentOf(sections) : data, partial);
    const json = decoded.valid ? indentJSON(decoded.text, partial) : undefined;
    /** @type {Format[]} */
    const formats = json ? ['JSON', 'Text', 'Hex'] : ['Text', 'Hex'];
    const format =
      formats.find((name) => name === chosen) ?? (isBinary(decoded) ? 'Hex' : formats[0]);
    const text = format === 'Hex' ? hexDump(data) : (format === 'JSON' && json) || decoded.text;
    content.dataset.format = format;
    replace(content, blocks(text));
    update(
      toolbar,
      h(
        'div',
        { class: 'segmented', role: 'group', 'aria-label': 'Format' },
        formats.map((name) => formatButton(name, name === format)),
      ),
      button(`Download ${bytes(size)}`, download),
    );
    update(
      remarks,
      sections &&
        h(
          'span',
          { class: 'muted' },
          `AMQP 1.0 body (${sections.section}). Hex and the download include its encoding.`,
        ),
      partial && !truncated && h('strong', {}, 'Truncated: the decoded body is too long.'),
      format === 'Text' &&
        !decoded.valid &&
        h('span', {}, 'Not valid UTF-8: \uFFFD replaces the invalid bytes.'),
      truncated && [
        h('strong', {}, `Truncated: showing the first ${bytes(data.length)} of ${bytes(size)}.`),
        nextSize() ? button('Load more', loadMore) : 'Download the body for the rest.',
      ],
    );
  };

  render();
  if (data.length < size) void loadMore();
  return element;
}

/**
 * Splits a text into elements that the browser lays out only when they are scrolled into view.
 * @param {string} text
 */
function blocks(text) {
  return Array.from(text.matchAll(BLOCK), ([block]) => h('div', {}, visible(block)));
}
