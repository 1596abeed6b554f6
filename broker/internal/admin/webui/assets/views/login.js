/** @import { Session } from '../lib/types.js' */
import { h, update } from '../lib/dom.js';
import { errorText } from '../lib/format.js';
import { logIn } from '../lib/session.js';
import { logo } from '../shell.js';
import { textField } from '../ui/fields.js';
import { notice } from '../ui/layout.js';

/**
 * @param {Session} session
 * @param {boolean} expired whether the user was logged in until now
 * @param {() => void} onLogIn
 */
export function loginView(session, expired, onLogIn) {
  const user = textField('User name', { autocomplete: 'username' });
  const password = textField('Password', {
    type: 'password',
    autocomplete: 'current-password',
    required: true,
    hint: 'An OAuth 2 token works here too.',
  });
  const problem = h(
    'div',
    { class: 'live-status' },
    expired && notice('info', 'Your session has ended. Log in again.'),
  );

  /** @param {SubmitEvent} event */
  const onsubmit = async (event) => {
    event.preventDefault();
    update(problem);
    try {
      await logIn(user.value(), password.value());
      onLogIn();
    } catch (error) {
      update(problem, notice('danger', errorText(error)));
      password.control.select();
    }
  };

  return h(
    'main',
    { class: 'login stack' },
    h(
      'form',
      { class: 'card stack', onsubmit },
      h('h1', {}, logo(), 'Warren'),
      user.element,
      password.element,
      problem,
      h('button', { type: 'submit', class: 'primary' }, 'Log in'),
    ),
    session.status_access &&
      h('a', { href: 'status' }, 'See the cluster’s status without logging in'),
  );
}
