// Repeats a request while its view is open and the tab is visible.
//
// A poll has at most one request in flight, and its interval starts when that request ends.

import { asFailure, connection, isClosed } from './api.js';

/** The node records each denied request in its ACL log, so these retries are rare. */
const FORBIDDEN_RETRY_MS = 60_000;

/** @type {Set<Poll<any>>} */
const started = new Set();

/** @template T */
export class Poll {
  #timer = 0;
  #isBusy = false;
  #isOutdated = false;
  #isRepeated = false;

  /**
   * @param {() => Promise<T>} load
   * @param {(data: T) => void} show
   * @param {{ fail(failure: Failure): void }} panel
   * @param {() => number} intervalMs
   */
  constructor(load, show, panel, intervalMs) {
    this.load = load;
    this.show = show;
    this.panel = panel;
    this.intervalMs = intervalMs;
    /** A retry after 401 opens the login prompt, so by default it waits for another poll's login. */
    this.loginRetryMs = Infinity;
  }

  start() {
    started.add(this);
    this.refresh();
  }

  stop() {
    started.delete(this);
    clearTimeout(this.#timer);
  }

  /** Loads now, and discards the response to a request that is already in flight. */
  refresh() {
    this.#isOutdated = true;
    this.wake();
  }

  /** Loads now, or after the request in flight. Frequent calls therefore discard no response. */
  repeat() {
    this.#isRepeated = true;
    this.wake();
  }

  /** Loads now, unless a request is in flight. */
  async wake() {
    clearTimeout(this.#timer);
    if (this.#isBusy || document.hidden || isClosed() || !started.has(this)) return;
    this.#isBusy = true;
    this.#isOutdated = false;
    this.#isRepeated = false;
    const isWanted = () => !this.#isOutdated && started.has(this);
    let status = 200;
    try {
      const data = await this.load();
      if (isWanted()) this.show(data);
    } catch (error) {
      const failure = asFailure(error);
      status = failure.status;
      if (isWanted()) this.panel.fail(failure);
    }
    this.#isBusy = false;
    const delay = { 401: this.loginRetryMs, 403: FORBIDDEN_RETRY_MS }[status] ?? this.intervalMs();
    if (this.#isOutdated || this.#isRepeated) this.wake();
    else if (delay < Infinity) this.#timer = setTimeout(() => this.wake(), delay);
  }
}

const wakeAll = () => started.forEach((poll) => poll.wake());
document.addEventListener('visibilitychange', wakeAll);
connection.addEventListener('change', () => connection.state === 'online' && wakeAll());
