// The view of a collection: one page of it, or the results of a search within it, as a table.

import { toLossless } from '../bytes.js';
import { ticking } from '../countdown.js';
import { h, render } from '../dom.js';
import { integer } from '../format.js';
import { button, failureState, state } from '../widgets.js';
import { addElement } from './changes.js';
import { HASH, fieldPage, fieldRows } from './collections.js';
import { ElementSearch } from './element-search.js';
import { elementTable } from './element-table.js';
import { control } from './inputs.js';
import { MAX_LOADED_FIELD_BYTES, PAGE_BYTES, PAGE_ROWS } from './limits.js';
import { Pages } from './pages.js';
import { patternIn } from './pattern.js';
import { RowFocus } from './row-focus.js';
import { Search, progress, searchAction } from './search.js';

const { compare } = new Intl.Collator('en', { numeric: true });

/** @param {Row[]} rows */
const sorted = (rows) => rows.toSorted((a, b) => compare(toLossless(a.id), toLossless(b.id)));

/** @implements {ValueView} */
export class CollectionView {
  #length = 0;
  /** Whether the sizes of values must be read before the values. */
  #mayHaveLongFields = false;
  /** The search and its pattern, while there is one. @type {{ search: Search<Row>, pattern: Bytes } | null} */
  #filter = null;
  #pages = new Pages(() => this.subject.refresh());
  /** What identifies the page that is shown. */
  #shownPage = '';
  #table = h('div.elements');
  #focus = new RowFocus(this.#table);
  #footer = h('div');

  /** @param {Subject} subject @param {Collection} collection */
  constructor(subject, collection) {
    const { noun, start, orders, add, search } = collection;
    const label = start?.label ?? `Find ${noun}s`;
    this.subject = subject;
    this.collection = collection;
    this.box = control('input.grow', { type: 'search', 'aria-label': label, pattern: start?.pattern,
      placeholder: start?.label ?? `${label} by prefix or pattern` });
    this.order = orders && control('select', { 'aria-label': 'Order' }, orders.map((name) => h('option', name)));
    const form = h('form.row.toolbar',
      subject.may(...search?.needs ?? []) && [this.box, h('button.small', start ? 'Go' : 'Find')], this.order,
      subject.may(...add.needs) &&
        button(`Add ${noun}`, () => addElement(subject, collection, () => this.#filter && this.#restart()), { class: 'small' }));
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#restart();
    });
    this.box.addEventListener('input', () => this.box.value === '' && this.#restart());
    this.order?.addEventListener('change', () => this.box.reportValidity() && this.#restart());
    this.element = h('div', form, this.#table, this.#footer);
  }

  close() {
    this.#filter?.search.stop();
  }

  /** @param {Reader} reader @param {Head} head */
  async load(reader, head) {
    const [length] = await reader.read([this.collection.lengthCommand, this.subject.key]);
    this.#mayHaveLongFields =
      this.collection === HASH && (head.size ?? 0) > MAX_LOADED_FIELD_BYTES && this.subject.may('HSTRLEN', 'HMGET');
    const show = await (this.#filter ? this.#recheck(reader, this.#filter) : this.#loadPage(reader, length, head.size ?? 0));
    return () => {
      this.#length = length;
      show();
    };
  }

  /** @param {Scan} scan @param {Bytes} pattern */
  #search(scan, pattern) {
    return new Search(new ElementSearch(this.subject, scan, pattern, this.#mayHaveLongFields));
  }

  #restart() {
    const { search: scan } = this.collection;
    const typed = patternIn(this.box);
    this.close();
    this.#pages.reset(scan ? '' : typed);
    this.#filter = scan && typed ? { search: this.#search(scan, typed), pattern: typed } : null;
    this.order?.toggleAttribute('disabled', this.#filter !== null);
    this.#filter?.search.run(this.#onProgress);
    this.subject.refresh();
  }

  /** @param {Reader} reader @param {Row[]} rows */
  async #annotated(reader, rows) {
    return (rows.length > 0 && await this.collection.annotate?.(reader, this.subject, rows)) || rows;
  }

  /** @param {Reader} reader @param {number} length @param {number} bytes @returns {Promise<() => void>} */
  async #loadPage(reader, length, bytes) {
    const { isUnordered } = this.collection;
    const page = this.#mayHaveLongFields ? fieldPage : this.collection.page;
    const { position } = this.#pages;
    const size = Math.max(1, Math.min(PAGE_ROWS, Math.floor((PAGE_BYTES * length) / Math.max(1, bytes))));
    const isReversed = this.#isReversed();
    const { rows: found, next } = await page(reader, this.subject.key, { position, size, isReversed }, length);
    const rows = await this.#annotated(reader, isUnordered && position === '' && next === null ? sorted(found) : found);
    return () => {
      this.#showRows(rows, `${position} ${isReversed}`, state(position === '' ? `No ${this.#nouns(0)}` : 'Nothing is on this page'));
      const part = rows.length < length ? `${integer(rows.length)} of ` : '';
      // The rows of a collection with a field for the start show their positions themselves.
      const number = part && !this.collection.start ? `Page ${this.#pages.number}: ` : '';
      render(this.#footer, this.#pages.footer(`${number}${part}${integer(length)} ${this.#nouns(length)}`, next));
    };
  }

  /**
   * Only a cheap search is repeated. Of another, only the rows that it has found are read again.
   * @param {Reader} reader @param {{ search: Search<Row>, pattern: Bytes }} filter @returns {Promise<() => void>}
   */
  async #recheck(reader, filter) {
    const scan = /** @type {Scan} */ (this.collection.search);
    let { search } = filter;
    if (search.isCheap) {
      search = this.#search(scan, filter.pattern);
      await search.run();
    }
    const ids = [...search.results.keys()];
    const rows = await this.#annotated(reader, await this.#reread(reader, scan, ids));
    const remaining = new Set(rows.map(({ id }) => id));
    return () => {
      filter.search = search;
      ids.filter((id) => !remaining.has(id)).forEach((id) => search.results.delete(id));
      rows.forEach((row) => search.results.set(row.id, row));
      this.#showResults();
    };
  }

  /** @param {Reader} reader @param {Scan} scan @param {Bytes[]} ids @returns {Promise<Row[]>} */
  async #reread(reader, scan, ids) {
    if (this.#mayHaveLongFields) return fieldRows(reader, this.subject.key, ids);
    const values = ids.length > 0 ? await scan.recheck(reader, this.subject.key, ids) : [];
    return ids.flatMap((id, at) => (values[at] === null ? [] : { id, value: values[at] }));
  }

  /** The rows get their annotations once the search rests. */
  #onProgress = () => {
    this.#showResults();
    if (this.#filter?.search.state !== 'running') this.subject.refresh();
  };

  #showResults() {
    if (!this.#filter) return;
    const { search, pattern } = this.#filter;
    const rows = [...search.results.values()];
    const isComplete = search.state === 'complete';
    const action = searchAction(search, this.#onProgress);
    this.#showRows(this.#ordered(rows, isComplete), pattern, isComplete && state(`No ${this.collection.noun} matches`));
    render(this.#footer,
      h('div.row.pager',
        h('span', { role: 'status' }, `${integer(rows.length)} of ${integer(this.#length)} ${this.#nouns(this.#length)}`, !isComplete && ' so far'),
        h('span.grow', !isComplete && progress(search, this.#length)),
        action && button(...action, { class: 'small' })),
      search.state === 'full' && h('p.note', 'The table can hold no more. Narrow the search.'),
      search.state !== 'running' && !search.isCheap &&
        h('p.note', 'Searched ', ticking('span', 'elapsed', search.startedAt), '. Later additions may be missing.'),
      search.failure && failureState(search.failure));
  }

  #isReversed() {
    return this.order !== undefined && this.order.value === this.collection.orders?.[1];
  }

  /** @param {Row[]} results @param {boolean} isComplete */
  #ordered(results, isComplete) {
    if (!isComplete) return results;
    const rows = this.collection.compare ? results.toSorted(this.collection.compare) : sorted(results);
    return this.#isReversed() ? rows.reverse() : rows;
  }

  /** @param {Row[]} rows @param {string} page @param {Child} otherwise */
  #showRows(rows, page, otherwise) {
    this.#focus.show(rows.length > 0 ? elementTable(this.subject, this.collection, rows) : otherwise);
    if (page !== this.#shownPage) this.#table.firstElementChild?.scrollTo(0, 0);
    this.#shownPage = page;
  }

  /** @param {number} number */
  #nouns(number) {
    return number === 1 ? this.collection.noun : this.collection.plural ?? `${this.collection.noun}s`;
  }
}
