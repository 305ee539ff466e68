// A search that takes many requests: it reports its progress, pauses, and can be stopped.
//
// All searches take turns, because a browser has few connections to one host.

import { asFailure } from '../api.js';
import { h } from '../dom.js';
import { integer } from '../format.js';
import { MAX_REPEATED_REQUESTS, MAX_RESULT_BYTES, MAX_ROWS, MAX_SEARCH_REQUESTS, PAGE_ROWS } from './limits.js';

/** @type {Promise<unknown>} */
let lastTurn = Promise.resolve();

/** @template T */
export class Search {
  /** By their IDs, in the order of arrival. @type {Map<Bytes, T>} */
  results = new Map();
  /** @type {'paused' | 'running' | 'complete' | 'full' | 'failed'} */
  state = 'paused';
  /** @type {Failure | null} */
  failure = null;
  examined = 0;
  startedAt = Date.now();
  #cursor = '0';
  #bytes = 0;
  #requests = 0;
  /** Tells a run that it has been stopped. */
  #runs = 0;

  /** @param {SearchSource<T>} source */
  constructor(source) {
    this.source = source;
  }

  /** Whether it has ended, and costs little to repeat. */
  get isCheap() {
    return this.state === 'complete' && this.#requests <= MAX_REPEATED_REQUESTS;
  }

  /** Continues until it has another page of results. It never rejects. @param {() => void} [onProgress] */
  async run(onProgress) {
    const run = ++this.#runs;
    const wanted = Math.min(MAX_ROWS, this.results.size + PAGE_ROWS);
    const lastRequest = this.#requests + MAX_SEARCH_REQUESTS;
    const step = () => (run === this.#runs ? this.source.step(this.#cursor, wanted - this.results.size) : null);
    this.state = 'running';
    this.failure = null;
    onProgress?.();
    while (this.state === 'running' && run === this.#runs) {
      const turn = lastTurn.then(step);
      lastTurn = turn.catch(() => {});
      const outcome = await turn.catch(asFailure);
      if (run !== this.#runs || !outcome) return;
      if (outcome instanceof Error) {
        this.state = 'failed';
        this.failure = outcome;
      } else {
        this.state = this.#add(outcome) ??
          (this.results.size >= wanted || this.#requests >= lastRequest ? 'paused' : 'running');
      }
      onProgress?.();
    }
  }

  /** Discards the request in flight. `run` continues with it. */
  stop() {
    this.#runs += 1;
    if (this.state === 'running') this.state = 'paused';
  }

  /** @param {SearchStep<T>} step @returns {'complete' | 'full' | null} */
  #add({ found, cursor, examined }) {
    const isFull = () => this.results.size >= MAX_ROWS || this.#bytes >= MAX_RESULT_BYTES;
    this.#requests += 1;
    this.#cursor = cursor;
    this.examined += examined;
    for (const [id, result] of found) {
      const known = this.results.get(id);
      if (known === undefined && isFull()) return 'full';
      if (known === undefined) this.#bytes += this.source.bytesOf(result);
      this.results.set(id, known === undefined ? result : this.source.merge?.(known, result) ?? result);
    }
    if (cursor === '0') return 'complete';
    return isFull() ? 'full' : null;
  }
}

/**
 * How far a search has come.
 * @param {Search<any>} search @param {number | null} total what it has to examine, if that is known
 */
export function progress({ state, examined }, total) {
  // The count of a request is an upper bound.
  const percent = total ? Math.min(99, Math.floor((100 * examined) / total)) : null;
  return h('span.progress',
    state === 'running' && h('progress', { max: 100, value: percent, 'aria-label': 'Progress of the search' }),
    percent === null ? `${integer(examined)} examined` : `${percent}% examined`);
}

/**
 * What the user can do with a search, if anything.
 * @param {Search<any>} search @param {() => void} onProgress @returns {[label: string, act: () => void] | null}
 */
export function searchAction(search, onProgress) {
  const stop = () => {
    search.stop();
    onProgress();
  };
  if (search.state === 'running') return ['Stop', stop];
  if (search.state === 'complete' || search.state === 'full') return null;
  return [search.state === 'failed' ? 'Try again' : 'Load more', () => search.run(onProgress)];
}
