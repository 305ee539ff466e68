// Reports the changes of one key as they are committed, through `GET /watch`.
//
// The stream carries every change. So that a busy key costs no more than a quiet one, the watch
// leaves it for a moment whenever two changes come close together.

import { connection, pageUrl } from '../api.js';
import { toUrl } from '../bytes.js';

const PAUSE_MS = 1000;
/** After a failure from which the browser does not recover by itself. */
const RETRY_MS = 30_000;

export class Watch {
  /** False while changes may go unreported, as they do without a quorum. */
  isLive = false;
  /** @type {EventSource | null} */
  #source = null;
  #timer = 0;
  #changedAt = -Infinity;
  #listeners = new AbortController();

  /** @param {string} db @param {Bytes} key @param {() => void} onChange also called when `isLive` changes */
  constructor(db, key, onChange) {
    this.url = new URL(`watch?db=${db}&key=${toUrl(key)}`, pageUrl());
    this.onChange = onChange;
    const { signal } = this.#listeners;
    document.addEventListener('visibilitychange', () => this.#connect(), { signal });
    connection.addEventListener('change', () => this.#connect(), { signal });
    this.#connect();
  }

  close() {
    this.#listeners.abort();
    this.#disconnect();
  }

  #disconnect() {
    clearTimeout(this.#timer);
    this.#source?.close();
  }

  /** @param {number} ms */
  #pause(ms) {
    this.#disconnect();
    this.#timer = setTimeout(() => this.#connect(), ms);
  }

  #connect() {
    this.#disconnect();
    if (document.hidden || connection.state !== 'online') return;
    const source = (this.#source = new EventSource(this.url));
    // The key may have changed before the stream began.
    source.addEventListener('ready', () => this.#report(true));
    source.addEventListener('change', () => {
      if (performance.now() - this.#changedAt < PAUSE_MS) return this.#pause(PAUSE_MS);
      this.#changedAt = performance.now();
      this.#report(true);
    });
    // A new stream starts at the present, so its position is never too old.
    source.addEventListener('error', () => {
      this.#pause(source.readyState === EventSource.CLOSED ? RETRY_MS : PAUSE_MS);
      if (this.isLive) this.#report(false);
    });
  }

  /** @param {boolean} isLive */
  #report(isLive) {
    this.isLive = isLive;
    this.onChange();
  }
}
