/** @import { Child, Query, Role, Session, User } from './types.js' */
import { errorState, loadingState, staleNotice } from '../ui/states.js';
import { RETRY_MS, isTemporary } from './api.js';
import { h, update } from './dom.js';
import { hasRole } from './session.js';
import { withQuery } from './url.js';

/** The broker samples its statistics every 5 s, so polling faster would show nothing new. */
const POLL_MS = 5000;

/** @typedef {(page: Page) => Child | Promise<Child>} View */

/** One visit to a view. Its requests and timers end when the user leaves the view. */
export class Page {
  #closed = new AbortController();
  /** @type {Set<() => void>} */
  #reloads = new Set();
  #path;

  /**
   * @param {Session & {user: User}} session
   * @param {string} path the URL's fragment, without its query
   * @param {string[]} params the names in the path, unescaped
   * @param {URLSearchParams} query
   */
  constructor(session, path, params, query) {
    this.#path = path;
    this.session = session;
    this.params = params;
    this.query = query;
    this.signal = this.#closed.signal;
  }

  close() {
    this.#closed.abort();
  }

  /** @param {Role} role */
  is(role) {
    return hasRole(this.session.user, role);
  }

  /**
   * Changes parameters of the URL without leaving the view. An empty value removes one.
   * @param {Query} changes
   */
  setQuery(changes) {
    if (this.signal.aborted) return;
    const kept = [...this.query.keys()].map((name) => [name, this.query.getAll(name)]);
    const search = withQuery('', { ...Object.fromEntries(kept), ...changes });
    this.query = new URLSearchParams(search);
    history.replaceState(null, '', this.#path + search);
  }

  /** Reloads every live region, for example after a change. */
  refresh() {
    for (const reload of this.#reloads) reload();
  }

  /**
   * Returns a region that shows loading, error and stale states, and otherwise the rendered data.
   * It polls while the tab is visible. render runs for each response, so it must not create inputs
   * or other live regions.
   * @template T
   * @param {(signal: AbortSignal) => Promise<T>} load
   * @param {(data: T) => Child} render
   * @param {{poll?: boolean, advice?: () => Child}} [options] without poll, only refresh() and a
   *   failure reload it. advice is shown while the data is stale.
   */
  live(load, render, { poll = true, advice } = {}) {
    const status = h('div', { class: 'live-status' });
    const content = h('div', { class: 'stack' }, loadingState());
    const region = h('div', { class: 'live', tabindex: -1, 'aria-busy': 'true' }, status, content);
    let current = new AbortController();
    let loadedAt = 0;
    let timer = 0;

    /** @param {number} delay */
    const schedule = (delay) => {
      const signal = AbortSignal.any([current.signal, this.signal]);
      timer = setTimeout(() => {
        if (!document.hidden) reload();
        else document.addEventListener('visibilitychange', reload, { once: true, signal });
      }, delay);
    };

    /** @param {unknown} error */
    const fail = (error) => {
      const temporary = isTemporary(error);
      const keepContent = temporary && loadedAt > 0;
      update(status, keepContent && staleNotice(error, loadedAt, advice?.()));
      if (!keepContent) {
        loadedAt = 0;
        update(content, errorState(error, reload));
      }
      if (temporary) schedule(RETRY_MS);
    };

    const reload = async () => {
      clearTimeout(timer);
      current.abort();
      current = new AbortController();
      const signal = AbortSignal.any([current.signal, this.signal]);
      try {
        signal.throwIfAborted();
        const data = await load(signal);
        signal.throwIfAborted();
        update(content, render(data));
        update(status);
        loadedAt = Date.now();
        if (poll) schedule(POLL_MS);
      } catch (error) {
        if (signal.aborted) return;
        fail(error);
      }
      region.removeAttribute('aria-busy');
    };

    this.#reloads.add(reload);
    void reload();
    return region;
  }
}
