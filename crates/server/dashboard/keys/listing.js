// The source of a search for keys: the pages of `GET /kvs/`, for a list or one branch of the tree.
//
// The node groups the keys of a branch, so the page receives only the rows that it shows.

import { asFailure, request } from '../api.js';
import { fromApi, toUrl } from '../bytes.js';
import { isTree } from './address.js';
import { MAX_ROWS } from './limits.js';
import { parsePattern } from './pattern.js';
import { LADDER, instantOf } from './redis.js';

export const DELIMITER = ':';

/** A key and a prefix can have the same name. @param {boolean} isPrefix @param {Bytes} name */
export const entryId = (isPrefix, name) => (isPrefix ? 'p' : 'k') + name;

/** @implements {SearchSource<Entry>} */
export class Listing {
  /** Whether the user's key patterns may hide keys. */
  isRestricted = false;
  /** Whether a page was read without a quorum. */
  mayBeOutdated = false;
  /** @type {Set<Bytes>} */
  #prefixes = new Set();

  /** @param {KeyQuery} query @param {Bytes} prefix */
  constructor(query, prefix) {
    const { glob, isPrefix } = parsePattern(query.match);
    this.path = `kvs/?prefix=${toUrl(prefix)}&db=${query.db}&consistency=${toUrl(LADDER)}` +
      (isPrefix ? '' : `&match=${toUrl(glob)}`) + (query.type && `&type=${toUrl(query.type)}`);
    this.extras = `&details=true${isTree(query) ? `&delimiter=${DELIMITER}` : ''}`;
  }

  /** @param {string} cursor @param {number} missing @returns {Promise<SearchStep<Entry>>} */
  async step(cursor, missing) {
    // The node also counts the prefixes that earlier pages have had.
    const limit = Math.min(MAX_ROWS, missing + this.#prefixes.size);
    const path = `${this.path}&limit=${limit}&cursor=${cursor}`;
    // Behind a load balancer, a node of an earlier version may reject the extras.
    const page = await this.#read(path + this.extras)
      .catch((error) => (asFailure(error).status === 400 ? this.#read(path) : Promise.reject(error)));
    const prefixes = (page.prefixes ?? []).map(({ prefix, keys }) => ({ name: fromApi(prefix), keys }));
    prefixes.forEach(({ name }) => this.#prefixes.add(name));
    const keys = page.keys.map(({ key, type, memory_bytes: size, ttl_ms: ttl = -1 }) =>
      ({ name: fromApi(key), type, size, expiresAt: instantOf(ttl) }));
    return {
      found: [...prefixes, ...keys].map((entry) => [entryId('keys' in entry, entry.name), entry]),
      cursor: page.cursor ?? '0',
      examined: page.examined ?? 0,
    };
  }

  /** One page of the names alone, including those below longer prefixes. @param {string} cursor */
  async names(cursor) {
    const page = await this.#read(`${this.path}&limit=${MAX_ROWS}&cursor=${cursor}`);
    return { names: page.keys.map(({ key }) => fromApi(key)), cursor: page.cursor ?? '0', examined: page.examined ?? 0 };
  }

  /** @param {string} path */
  async #read(path) {
    /** @type {KeyPage} */
    const page = await request(path);
    this.isRestricted ||= page.restricted === true;
    this.mayBeOutdated ||= page.level === 'eventual';
    return page;
  }

  /** @param {Entry} entry */
  bytesOf = (entry) => entry.name.length;

  /** @param {Entry} known @param {Entry} more */
  merge = (known, more) => (known.keys ? { ...known, keys: known.keys + (more.keys ?? 0) } : more);
}
