/** @import { Child, Session } from '../lib/types.js' */
import { h, update } from '../lib/dom.js';
import { errorText } from '../lib/format.js';
import { startLogin } from '../lib/provider.js';
import { logIn } from '../lib/session.js';
import { logo } from '../shell.js';
import { textField } from '../ui/fields.js';
import { button, notice } from '../ui/layout.js';

/**
 * @param {Session} session
 * @param {Child} message says why the user must log in
 * @param {() => void} onLogIn
 */
export function loginView(session, message, onLogIn) {
  const user = textField('User name', { autocomplete: 'username' });
  const password = textField('Password', {
    type: 'password',
    autocomplete: 'current-password',
    required: true,
    hint: 'An OAuth 2 token works here too.',
  });
  const problem = h('div', { class: 'live-status' }, message);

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

  const useProvider = () => {
    update(problem);
    startLogin().catch((error) => update(problem, notice('danger', errorText(error))));
  };
  const passwords = session.oauth !== 'required';

  return h(
    'main',
    { class: 'login stack' },
    h(
      'form',
      { class: 'card stack', onsubmit },
      h('h1', {}, logo(), 'Warren'),
      session.oauth && button('Log in with single sign-on', useProvider, { kind: 'primary' }),
      passwords && [user.element, password.element],
      problem,
      passwords &&
        h('button', { type: 'submit', class: session.oauth ? undefined : 'primary' }, 'Log in'),
    ),
    session.status_access &&
      h('a', { href: 'status' }, 'See the cluster’s status without logging in'),
  );
}
