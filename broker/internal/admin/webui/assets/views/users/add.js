/** @import { Page } from '../../lib/page.js' */
import { put } from '../../lib/api.js';
import { errorText } from '../../lib/format.js';
import { path } from '../../lib/url.js';
import { formDialog } from '../../ui/dialog.js';
import { selectField, textField, vhostField } from '../../ui/fields.js';
import { toast } from '../../ui/toast.js';
import { refuseExisting } from '../admin/lookup.js';
import { formRow, leaveFor } from '../admin/parts.js';
import { PRESETS } from '../admin/permissions.js';
import { passwordField, tagsField } from './fields.js';

/** @param {Page} page */
export function addUser(page) {
  const name = textField('Name', { required: true });
  const password = passwordField();
  const tags = tagsField([]);
  const presets = new Map(PRESETS);
  const access = selectField('Access', ['None yet', ...presets.keys()], {
    hint: 'Whoever may consume may also purge. Set narrower patterns on the user’s page.',
  });
  const vhost = vhostField();
  const syncVhost = () => (vhost.control.disabled = !presets.has(access.value()));
  access.control.addEventListener('change', syncVhost);
  syncVhost();

  formDialog({
    title: 'Add user',
    content: [name.element, password.element, formRow(access, vhost), tags.element],
    submit: 'Add',
    action: async () => {
      const user = name.value();
      const body = { password: password.value(), tags: tags.value() };
      const patterns = presets.get(access.value());
      await refuseExisting('api/users', 'user', user);
      await put(path`api/users/${user}`, body);
      // The user now exists, so the form cannot be sent again; its page has "Add permission".
      if (patterns) {
        await put(path`api/permissions/${vhost.value()}/${user}`, patterns).catch((error) =>
          toast(`${user} has no access to ${vhost.value()} yet. ${errorText(error)}`, 'danger'),
        );
      }
      leaveFor(page, path`#/users/${user}`);
      return `Added the user ${user}.`;
    },
  });
}
