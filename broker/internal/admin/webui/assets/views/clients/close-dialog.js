/** @import { Connection } from './types.js' */
import { del } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { path } from '../../lib/url.js';
import { confirmDialog } from '../../ui/dialog.js';
import { textField } from '../../ui/fields.js';
import { clientLabel } from './cells.js';

/**
 * Returns a header value that is sent as the text in UTF-8. fetch sends a byte for each character,
 * and refuses control characters.
 * @param {string} text
 */
function headerValue(text) {
  const bytes = new TextEncoder().encode(text.replace(/\p{Cc}/gu, ' ').trim());
  return Array.from(bytes, (byte) => String.fromCharCode(byte)).join('');
}

/**
 * @param {Pick<Connection, 'name' | 'user' | 'user_provided_name'>} connection
 * @param {() => void} onClosed
 */
export function closeDialog({ name, user, user_provided_name: provided }, onClosed) {
  const reason = textField('Reason', { hint: 'Optional. It is sent to the client and logged.' });
  reason.control.maxLength = 200;
  confirmDialog({
    title: 'Close connection',
    content: [
      h(
        'p',
        {},
        'Close the connection ',
        h('strong', {}, h('bdi', {}, clientLabel(name, provided))),
        ' of user ',
        h('bdi', {}, user),
        '? Its unacknowledged messages are requeued. Its exclusive queues, and auto-delete queues ' +
          'that have no other consumer, are deleted with their messages. The client may reconnect.',
      ),
      reason.element,
    ],
    submit: 'Close',
    action: async () => {
      const headers = { 'X-Reason': headerValue(reason.value()) };
      await del(path`api/connections/${name}`, { headers });
      onClosed();
      return 'Connection closed';
    },
  });
}
