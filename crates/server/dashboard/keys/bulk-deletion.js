// The dialog that deletes the keys of a search, or of one branch of it.
//
// It first collects their names, and shows their number. It then deletes exactly these names, so a
// key that is created after the count survives. Both phases report their progress and can be stopped.

import { asFailure } from '../api.js';
import { mayRun, runAll } from '../commands.js';
import { h, render } from '../dom.js';
import { count, integer } from '../format.js';
import { badge, button } from '../widgets.js';
import { TYPE_NAMES, keyName } from './cells.js';
import { Dialog } from './dialog.js';
import { DELETION_BATCH_KEYS, MAX_DELETED_KEYS, MAX_DELETED_NAME_BYTES, PAGE_BYTES } from './limits.js';
import { Listing } from './listing.js';
import { parsePattern } from './pattern.js';

const EXAMPLES = 5;

/** Splits names into requests. @param {Bytes[]} names */
function* batchesOf(names) {
  for (let first = 0, end = 0; first < names.length; first = end) {
    for (let bytes = 0; end < names.length && end - first < DELETION_BATCH_KEYS && bytes < PAGE_BYTES; end++) {
      bytes += names[end].length;
    }
    yield names.slice(first, end);
  }
}

/** @param {KeyQuery} query @param {Bytes} prefix */
function scopeOf({ db, match, type }, prefix) {
  const { glob, isPrefix } = parsePattern(match);
  return [
    `All keys of database ${db}`,
    type && ` of the type ${TYPE_NAMES[type] ?? type}`,
    prefix !== '' && [' that begin with ', keyName(prefix)],
    !isPrefix && [prefix === '' ? ' that match ' : ' and match ', keyName(glob)],
  ];
}

class BulkDeletion {
  /** Those that are still to be deleted. @type {Set<Bytes>} */
  #names = new Set();
  #total = 0;
  #deleted = 0;
  #isStopped = false;
  #findings = h('div.stack');
  #progress = h('div.row.tally', { role: 'status' });

  /** @param {KeyQuery} query @param {Bytes} prefix @param {() => void} onChange */
  constructor(query, prefix, onChange) {
    this.db = query.db;
    this.onChange = onChange;
    this.dialog = new Dialog('Delete these keys?', h('p.quoted', scopeOf(query, prefix)), this.#findings, this.#progress);
    this.dialog.prepare(() => this.#count(new Listing(query, prefix)).finally(() => render(this.#progress)));
  }

  /** @param {Listing} listing */
  async #count(listing) {
    let [cursor, examined, bytes, forbidden] = ['0', 0, 0, 0];
    const isFull = () => this.#names.size >= MAX_DELETED_KEYS || bytes >= MAX_DELETED_NAME_BYTES;
    do {
      render(this.#progress, h('progress', { 'aria-label': 'Counting' }),
        `Counting: ${count(this.#names.size, 'key')} so far, ${integer(examined)} examined`);
      const page = await listing.names(cursor);
      if (listing.mayBeOutdated) throw new Error('the keys cannot be counted without a quorum. Nothing was deleted.');
      for (const batch of batchesOf(page.names.filter((name) => !this.#names.has(name)))) {
        const allowed = await mayRun(this.db, batch.map((name) => ['DEL', name]));
        for (const name of batch.filter((_, index) => allowed[index])) {
          this.#names.add(name);
          bytes += name.length;
        }
        forbidden += allowed.filter((isAllowed) => !isAllowed).length;
      }
      cursor = page.cursor;
      examined += page.examined;
    } while (cursor !== '0' && !isFull() && this.dialog.isOpen);
    this.#total = this.#names.size;
    this.#showCount([
      cursor !== '0' && 'More keys may match. These are the first that were found; delete again for the others.',
      forbidden > 0 && `This user may not delete ${count(forbidden, 'other key')}, which will stay.`,
      listing.isRestricted && 'Keys that this user may not read will stay.',
    ]);
    if (this.#total > 0) this.#offer();
  }

  /** @param {(string | false)[]} omissions */
  #showCount(omissions) {
    const examples = [...this.#names].slice(0, EXAMPLES);
    render(this.#findings,
      h('p', h('strong', `${count(this.#total, 'key')} found.`),
        this.#total > 0 && ' They are deleted with whatever they hold by then. This cannot be undone.'),
      this.#total > 0 && h('ul.quoted', examples.map((name) => h('li', keyName(name))),
        this.#total > EXAMPLES && h('li', h('small', `and ${integer(this.#total - EXAMPLES)} more`))),
      omissions.map((omission) => omission && h('p.note', badge('warn', 'Incomplete'), omission)));
  }

  #offer() {
    const rest = this.#names.size < this.#total ? 'the remaining ' : '';
    this.dialog.offer(`Delete ${rest}${count(this.#names.size, 'key')}`, () => this.#delete(), 'danger');
  }

  async #delete() {
    this.#isStopped = false;
    try {
      for (const batch of batchesOf([...this.#names])) {
        if (this.#isStopped) break;
        render(this.#progress,
          h('progress', { max: this.#total, value: this.#total - this.#names.size, 'aria-label': 'Deleting' }),
          h('span.grow', this.#summary()), button('Stop', () => (this.#isStopped = true), { class: 'small' }));
        await this.#deleteBatch(batch);
      }
    } finally {
      render(this.#progress, h('strong', this.#isStopped && this.#names.size > 0 && 'Stopped. ', this.#summary()));
      if (this.#names.size > 0) this.#offer();
      this.dialog.stay(this.#names.size > 0);
      this.onChange();
    }
  }

  /** One command for each key, because one for all would lock several shards. @param {Bytes[]} batch */
  async #deleteBatch(batch) {
    const { json } = await runAll('pipeline', batch.map((name) => ['DEL', name]), this.db, { consistency: 'linearizable' })
      .catch((error) => {
        throw new Error(`${asFailure(error).message}. Up to ${count(batch.length, 'more key')} may have been deleted.`, { cause: error });
      });
    for (const [index, { result, error }] of json.entries()) {
      if (!error) this.#names.delete(batch[index]);
      if (result === 1) this.#deleted += 1;
    }
    const errors = json.flatMap(({ error }) => error ?? []);
    if (errors.length > 0) throw new Error(`the deletion of ${count(errors.length, 'key')} was not confirmed: ${errors[0]}`);
  }

  #summary() {
    const absent = this.#total - this.#names.size - this.#deleted;
    return `Deleted ${integer(this.#deleted)} of ${count(this.#total, 'key')}.${absent ? ` ${integer(absent)} no longer existed.` : ''}`;
  }
}

/** @param {KeyQuery} query @param {Bytes} prefix @param {() => void} onChange */
export const deleteKeys = (query, prefix, onChange) => new BulkDeletion(query, prefix, onChange);
