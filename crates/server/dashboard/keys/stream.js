// The view of a stream: its entries, and below them its consumer groups.

import { h } from '../dom.js';
import { count, time } from '../format.js';
import { cell } from './cells.js';
import { CollectionView } from './collection.js';
import { conditional } from './edits.js';
import { showEntry } from './entry.js';
import { Groups } from './groups.js';
import { pairsInput, wordInput } from './inputs.js';
import { MAX_CELL_FIELDS } from './limits.js';
import { pairsOf } from './redis.js';

/** An ID below this, in the year 2001, was chosen by a client and is no time. */
const EARLIEST_TIME_MS = 1e12;
/** The same holds above this, in the year 2286. */
const LATEST_TIME_MS = 1e13;

/** @param {string} id */
function idCell(id) {
  const ms = Number.parseInt(id);
  return [h('span.number', id), ms >= EARLIEST_TIME_MS && ms < LATEST_TIME_MS && h('span.below', time(ms))];
}

const entryInputs = () =>
  [pairsInput(), wordInput('ID', '*', /^(\*|\d+(-(\d+|\*))?)$/, 'the ID must be * for the next one, or like 1700000000000-0')];

/** @param {Bytes[]} words */
const idFirst = (words) => [words[words.length - 1], ...words.slice(0, -1)];

/** @type {Collection} */
export const STREAM = {
  noun: 'entry',
  plural: 'entries',
  lengthCommand: 'XLEN',
  reads: ['XLEN', 'XRANGE', 'XREVRANGE'],
  // The second order is that of the IDs. One further entry tells where the next page begins.
  async page(reader, key, { position, size, isReversed: isAscending }) {
    const range = isAscending ? ['XRANGE', key, position || '-', '+'] : ['XREVRANGE', key, position || '+', '-'];
    /** @type {[string, Bytes[]][][]} */
    const [entries] = await reader.read([...range, 'COUNT', size + 1]);
    const rows = entries.slice(0, size).map(([id, flat]) => ({ id, value: id, fields: pairsOf(flat) }));
    return { rows, next: entries[size]?.[0] ?? null };
  },
  start: { label: 'From ID', pattern: '\\d{1,19}(-\\d{1,19})?' },
  orders: ['Newest first', 'Oldest first'],
  columns: ['ID', 'Fields'],
  cells: ({ id, fields = [] }) => [idCell(id), [
    h('dl.fields', fields.slice(0, MAX_CELL_FIELDS).map(([name, value]) => h('div', h('dt', cell(name)), h('dd', cell(value))))),
    fields.length > MAX_CELL_FIELDS && h('small', count(fields.length - MAX_CELL_FIELDS, 'more field')),
  ]],
  show: showEntry,
  create: { needs: ['XADD'], inputs: entryInputs, command: (key, words) => ['XADD', key, ...idFirst(words)] },
  add: {
    needs: ['XADD'],
    inputs: entryInputs,
    edit: (key, words) => conditional(['XADD', key, 'NOMKSTREAM', ...idFirst(words)], 'the key no longer exists'),
  },
  remove: { needs: ['XDEL'], edit: (key, { id }) => conditional(['XDEL', key, id]) },
};

/** @implements {ValueView} */
export class StreamView {
  /** @param {Subject} subject */
  constructor(subject) {
    this.entries = new CollectionView(subject, STREAM);
    this.groups = new Groups(subject);
    this.element = h('div', this.entries.element, this.groups.element);
  }

  /** @param {Reader} reader @param {Head} head */
  async load(reader, head) {
    const shows = await Promise.all([this.entries.load(reader, head), this.groups.load(reader)]);
    return () => shows.forEach((show) => show());
  }
}
