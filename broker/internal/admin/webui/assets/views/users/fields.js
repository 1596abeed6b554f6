// Inputs for a user's password and tags.

/** @import { Field } from '../../lib/types.js' */
import { h } from '../../lib/dom.js';
import { checkField, textField } from '../../ui/fields.js';
import { formRow, splitTags } from '../admin/parts.js';

const TAGS = new Map([
  ['management', 'Uses the console and the HTTP API, in the vhosts where it has a permission.'],
  ['policymaker', 'As management, and sets policies and shovels in those vhosts.'],
  ['monitoring', 'As management, and sees all nodes, connections and vhost names.'],
  ['administrator', 'All of these, and manages users, vhosts, limits and definitions.'],
  ['impersonator', 'Publishes messages with another user’s user-id.'],
]);

/**
 * @param {string[]} current
 * @returns {Field<string[]>}
 */
export function tagsField(current) {
  const boxes = [...TAGS].map(([tag, hint]) => ({
    tag,
    ...checkField(tag, { value: current.includes(tag), hint }),
  }));
  const others = textField('Other tags', {
    value: current.filter((tag) => !TAGS.has(tag)).join(', '),
    hint: 'Separated by commas. Only ldap has an effect: the directory then checks the password.',
  });
  const element = h(
    'fieldset',
    { class: 'field' },
    h('legend', {}, 'Tags'),
    h(
      'small',
      { class: 'muted' },
      'An application that only sends and receives messages needs none.',
    ),
    boxes.map((box) => box.element),
    others.element,
  );
  const checked = () => boxes.filter((box) => box.value()).map((box) => box.tag);
  return { element, value: () => [...new Set([...checked(), ...splitTags(others.value())])] };
}

/**
 * Returns inputs whose value is the new password, or "" if the user is to have none.
 * @returns {Field<string>}
 */
export function passwordField() {
  const inputs = ['Password', 'Repeat password'].map((label) =>
    textField(label, { type: 'password', autocomplete: 'new-password', required: true }),
  );
  const none = checkField('No password', {
    hint: 'For a user who logs in with a client certificate.',
  });
  none.control.addEventListener('change', () => {
    for (const { control } of inputs) control.disabled = none.value();
  });
  const value = () => {
    if (none.value()) return '';
    if (inputs[0].value() !== inputs[1].value()) throw new Error('The passwords do not match.');
    return inputs[0].value();
  };
  return { element: h('div', { class: 'stack tight' }, formRow(...inputs), none.element), value };
}
