// The results of a search for keys, as branches that load when they are opened.
//
// Each branch is a search of its own. A plain list is a tree whose root has no prefixes.

import { mayRun } from '../commands.js';
import { MAX_OPEN_BRANCHES } from './limits.js';
import { DELIMITER, Listing, entryId } from './listing.js';
import { parsePattern } from './pattern.js';
import { Reader } from './redis.js';
import { Search } from './search.js';

/** These failures do not go away by themselves. */
const LASTING_STATUSES = [400, 403];

export class Tree {
  /** The keys of the database, once a search has needed it for its progress. @type {number | null} */
  total = null;
  #hasAskedForTotal = false;
  /** The root and the open branches, by their prefixes. @type {Map<Bytes, Search<Entry>>} */
  #branches = new Map();

  /**
   * @param {KeyQuery} query
   * @param {Set<Bytes>} opened the prefixes that are open wherever they appear, oldest first
   * @param {() => void} onChange
   */
  constructor(query, opened, onChange) {
    this.query = query;
    this.opened = opened;
    this.onChange = onChange;
    this.prefix = parsePattern(query.match).prefix;
  }

  get root() {
    return /** @type {Search<Entry>} */ (this.#branches.get(this.prefix));
  }

  /** When the oldest search began that is not repeated, if there is one. */
  get listedAt() {
    const resting = [...this.#branches.values()].filter(({ state, isCheap }) => state !== 'running' && !isCheap);
    return resting.length > 0 ? Math.min(...resting.map(({ startedAt }) => startedAt)) : null;
  }

  get hasFoundNothing() {
    return this.root.state === 'complete' && this.root.results.size === 0;
  }

  start() {
    this.#load(this.prefix);
  }

  stop() {
    this.#branches.forEach((branch) => branch.stop());
  }

  /** @param {Bytes} prefix */
  branchAt(prefix) {
    return this.#branches.get(prefix);
  }

  /** Opens the branches that have appeared, and reports the change. */
  update = () => {
    for (const prefix of this.opened) {
      if (!this.#branches.has(prefix) && this.#holderOf(entryId(true, prefix))) this.#load(prefix);
    }
    if ([...this.#branches.values()].some(({ state, examined }) => examined > 0 && state !== 'complete')) {
      this.#askForTotal();
    }
    this.onChange();
  };

  /** @param {Bytes} prefix */
  toggle(prefix) {
    if (this.opened.has(prefix)) this.#close(prefix);
    else this.#open(prefix);
    this.update();
  }

  /** Opens the branches that lead to a key, as soon as they appear. @param {Bytes} key */
  reveal(key) {
    let end = this.prefix.length;
    for (let depth = 0; depth < MAX_OPEN_BRANCHES && key.startsWith(this.prefix); depth++) {
      end = key.indexOf(DELIMITER, end) + 1;
      if (end === 0) break;
      this.#open(key.slice(0, end));
    }
  }

  /** Changes the row of a key, if it has one. @param {Bytes} key @param {Entry | null} entry null removes it */
  replace(key, entry) {
    const id = entryId(false, key);
    const results = this.#holderOf(id)?.results;
    if (entry) results?.set(id, entry);
    else if (results?.delete(id)) this.#uncount(key);
    if (results) this.onChange();
  }

  /** Repeats the searches that cost little, checks the keys of the others, and continues those that have failed. */
  async renew() {
    for (const [prefix, branch] of [...this.#branches]) {
      if (branch.failure && !LASTING_STATUSES.includes(branch.failure.status)) await branch.run(this.update);
      if (!branch.isCheap) {
        await this.#dropDeleted(branch);
        continue;
      }
      const next = new Search(new Listing(this.query, prefix));
      await next.run();
      if (next.state !== 'failed' && this.#branches.get(prefix) === branch) this.#branches.set(prefix, next);
    }
  }

  /** A row has a type only if the user may read that. @param {Search<Entry>} branch */
  async #dropDeleted({ results, state }) {
    const names = [...results.values()].filter(({ type }) => type).map(({ name }) => name);
    if (names.length === 0 || state === 'running') return;
    const reader = new Reader(this.query.db);
    const types = await reader.read(...names.map((name) => ['TYPE', name]));
    // An unconfirmed read can miss a key that the search has found.
    if (reader.level === 'eventual') return;
    for (const [index, name] of names.entries()) {
      if (types[index] === 'none' && results.delete(entryId(false, name))) this.#uncount(name);
    }
  }

  /** Takes a deleted key off the counts of its prefixes, the longest first. @param {Bytes} key */
  #uncount(key) {
    const above = [...this.#branches].filter(([prefix]) => key.startsWith(prefix));
    for (const [prefix, branch] of above.sort(([a], [b]) => b.length - a.length)) {
      const id = entryId(true, prefix);
      const holder = this.#holderOf(id);
      const keys = holder?.results.get(id)?.keys;
      // An incomplete search may not have counted the key.
      if (!keys || holder?.state !== 'complete') continue;
      if (keys > 1) holder.results.set(id, { name: prefix, keys: keys - 1 });
      else if (branch.results.size === 0) holder.results.delete(id);
    }
  }

  /** @param {Bytes} id */
  #holderOf(id) {
    return [...this.#branches.values()].find(({ results }) => results.has(id));
  }

  /** @param {Bytes} prefix */
  #load(prefix) {
    const branch = new Search(new Listing(this.query, prefix));
    this.#branches.set(prefix, branch);
    branch.run(this.update);
  }

  /** @param {Bytes} prefix */
  #open(prefix) {
    this.opened.add(prefix);
    if (this.opened.size <= MAX_OPEN_BRANCHES) return;
    const oldest = [...this.opened].find((other) => !prefix.startsWith(other));
    this.#close(oldest ?? prefix);
  }

  /** Also closes the branches below it. @param {Bytes} prefix */
  #close(prefix) {
    for (const below of [...this.opened].filter((other) => other.startsWith(prefix))) {
      this.opened.delete(below);
      if (below === this.prefix) continue;
      this.#branches.get(below)?.stop();
      this.#branches.delete(below);
    }
  }

  /** Without the total, progress is shown as a count. So a failure needs no message. */
  async #askForTotal() {
    if (this.#hasAskedForTotal) return;
    this.#hasAskedForTotal = true;
    const [isAllowed] = await mayRun(this.query.db, [['DBSIZE']]).catch(() => [false]);
    if (isAllowed) [this.total] = await new Reader(this.query.db).read(['DBSIZE']).catch(() => [null]);
    this.onChange();
  }
}
