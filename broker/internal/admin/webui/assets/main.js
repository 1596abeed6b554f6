// Starts the console, and shows the login form or the view that the URL names.

/** @import { Child, Session, User } from './lib/types.js' */
import { ApiError, RETRY_MS, SESSION_KEY, apiEvents, isTemporary, retrying } from './lib/api.js';
import { forgetCharts } from './lib/chart-memory.js';
import { h, replace, update } from './lib/dom.js';
import { errorText } from './lib/format.js';
import { Page } from './lib/page.js';
import {
  dropRenewal,
  finishLogin,
  isRenewalDue,
  keepRenewing,
  renewalRefusal,
} from './lib/provider.js';
import { currentSession, hasRole, keepToken, logOut } from './lib/session.js';
import { findRoute } from './routes.js';
import { createShell, handleShortcut } from './shell.js';
import { closeDialogs } from './ui/dialog.js';
import { button, heading, notice } from './ui/layout.js';
import { emptyState, errorState, loadingState } from './ui/states.js';
import { applyTheme } from './ui/theme.js';
import { toast } from './ui/toast.js';
import { loginView } from './views/login.js';

const root = document.body.insertBefore(h('div'), document.body.firstChild);

/** @type {Session | undefined} */
let session;
/** @type {ReturnType<typeof createShell> | undefined} */
let shell;
/** @type {Page | undefined} */
let page;
let lastSync = 0;
/** Why the login at the identity provider has failed, until the login form shows it. */
let loginFailure = '';

/** Asks the node for the session, and rebuilds the screen if the user or its tags have changed. */
async function syncSession() {
  const sync = ++lastSync;
  const before = session;
  const token = localStorage.getItem(SESSION_KEY);
  try {
    const latest = await currentSession();
    if (sync !== lastSync) return;
    // The answer may be about a token that has just been renewed.
    if (!latest.user && token !== localStorage.getItem(SESSION_KEY)) return void syncSession();
    session = latest;
  } catch (error) {
    if (!before) root.replaceChildren(h('main', {}, errorState(error, syncSession, 'status')));
    if (!before && isTemporary(error) && sync === lastSync) setTimeout(syncSession, RETRY_MS);
    return;
  }
  const expired = !session.user && token !== null;
  const refusal = renewalRefusal();
  if (expired && !isRenewalDue()) {
    dropRenewal();
    localStorage.removeItem(SESSION_KEY);
  } else if (before && JSON.stringify(before.user) === JSON.stringify(session.user)) return;
  showSession(session, loginNotice(expired, refusal));
}

/**
 * @param {boolean} expired whether the user was logged in until now
 * @param {string} refusal why the session was not renewed, if that is known
 */
function loginNotice(expired, refusal) {
  const failure = loginFailure;
  loginFailure = '';
  if (failure) return notice('danger', failure);
  if (!expired) return null;
  if (!isRenewalDue())
    return notice('info', `Your session has ended. Log in again. ${refusal}`.trim());
  const text = 'Your session continues when the identity provider has renewed it. ';
  return notice('info', text, button('Log out', endSession));
}

/**
 * @param {Session} current
 * @param {Child} message for the login form
 */
function showSession(current, message) {
  const { user } = current;
  shell = user ? createShell({ ...current, user }, endSession) : undefined;
  root.replaceChildren(shell?.element ?? loginView(current, message, syncSession));
  if (!user) {
    document.title = 'Log in – Warren';
    root.querySelector('input')?.focus();
  }
  void showView();
}

async function endSession() {
  page?.close();
  const doubt = await logOut();
  const warning =
    'You are logged out in this browser, but the cluster or the identity provider has not ' +
    'confirmed the end of the session. If someone may have copied it, change your password or end ' +
    `it at the provider. Details: ${doubt}`;
  forgetUser(doubt ? notice('warning', warning) : null);
}

/**
 * Shows the login form, even if the node is down.
 * @param {Child} [message]
 */
function forgetUser(message) {
  lastSync++;
  if (session) showSession((session = { ...session, user: null }), message);
}

async function showView() {
  page?.close();
  closeDialogs();
  forgetCharts();
  const user = session?.user;
  if (!session || !user || !shell) return;
  const { main } = shell;
  const [, path = '', search = ''] = /^([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  const found = findRoute(path);
  const visit = new Page(
    { ...session, user },
    path || '#/',
    found?.params ?? [],
    new URLSearchParams(search),
  );
  page = visit;
  shell.select(found?.route.pattern ?? '?');
  main.replaceChildren(loadingState());

  const content = await retrying(
    (again) => renderRoute(found?.route, visit, user, again),
    (error) =>
      update(
        main,
        errorState(error, () => location.reload()),
      ),
    () => !visit.signal.aborted,
  );
  if (content === undefined || visit.signal.aborted) return;
  replace(main, content);
  document.title = [main.querySelector('h1')?.textContent, 'Warren'].filter(Boolean).join(' – ');
  main.focus({ preventScroll: true });
  scrollTo(0, 0);
}

/**
 * @param {import('./routes.js').Route | undefined} route
 * @param {Page} visit
 * @param {User} user
 * @param {boolean} again whether an earlier attempt has failed
 * @returns {Promise<Child>}
 */
async function renderRoute(route, visit, user, again) {
  if (!route) {
    return [heading('Not found'), emptyState('The console has no page at this address')];
  }
  if (route.role && !hasRole(user, route.role)) {
    const tags = [route.role].flat().join(' or ');
    return [heading('No access'), emptyState(`This page needs the ${tags} tag`)];
  }
  const view = await route.load().catch(async (error) => {
    if (!(error instanceof TypeError)) throw error;
    // The browser remembers a failed import, so only a reload helps once the node answers.
    await currentSession();
    if (again) location.reload();
    throw new ApiError(400, 'A file of the console did not load.');
  });
  return view.default(visit);
}

applyTheme();
addEventListener('keydown', handleShortcut);
addEventListener('hashchange', () => {
  void showView();
  void syncSession();
});
// Another tab has logged in or out, or changed the theme.
addEventListener('storage', ({ key, newValue }) => {
  if (key !== SESSION_KEY) applyTheme();
  else if (newValue === null) forgetUser();
  else void syncSession();
});
await finishLogin(keepToken).catch((error) => (loginFailure = errorText(error)));
apiEvents.addEventListener('session', syncSession);
apiEvents.addEventListener('refusal', () => {
  toast(`Your session cannot be renewed, and will end soon. ${renewalRefusal()}`, 'warning');
  void syncSession();
});
keepRenewing();
void syncSession();
