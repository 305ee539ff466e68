// Hashes, lists, sets and sorted sets: how each is paged, searched and edited.

import { h } from '../dom.js';
import { integer, time } from '../format.js';
import { shown } from '../text.js';
import { cell, remaining } from './cells.js';
import { conditional, randomId } from './edits.js';
import { choiceInput, nameInput, valueInput, wordInput } from './inputs.js';
import { MAX_LOADED_FIELD_BYTES } from './limits.js';
import { pairsOf } from './redis.js';

const SCORE = /^[+-]?((\d+\.?\d*|\.\d+)(e[+-]?\d+)?|inf)$/i;
/** No list has this element, except within the script that deletes one. */
const PLACEHOLDER = randomId();

/** @param {Bytes} score */
const scoreInput = (score) => wordInput('Score', score, SCORE, 'the score must be a number such as 1.5, or inf or -inf');

/** @param {Bytes[]} flat @returns {Row[]} */
const pairRows = (flat) => pairsOf(flat).map(([id, value]) => ({ id, value }));

/** @param {Bytes[]} members @returns {Row[]} */
const memberRows = (members) => members.map((id) => ({ id, value: id }));

/** The pages of a cursor. @param {string} command @param {(flat: Bytes[]) => Row[]} rowsOf @returns {Collection['page']} */
const scanned = (command, rowsOf) => async (reader, key, { position, size }) => {
  const [[cursor, flat]] = await reader.read([command, key, position || '0', 'COUNT', size]);
  return { rows: rowsOf(flat), next: cursor === '0' ? null : cursor };
};

/** Reads rows again with a command that returns a value or nil for each. @param {string} command @returns {Recheck} */
const rechecked = (command) => async (reader, key, ids) => (await reader.read([command, key, ...ids]))[0];

/** The size of a row's value, if that is too long to be loaded. @param {Row & { unloadedBytes?: number }} row */
export const unloadedBytesOf = (row) => row.unloadedBytes;

/**
 * The rows of those fields that exist, without the values that are too long.
 * @param {Reader} reader @param {Bytes} key @param {Bytes[]} ids @returns {Promise<Row[]>}
 */
export async function fieldRows(reader, key, ids) {
  const sizes = ids.length > 0 ? await reader.read(...ids.map((id) => ['HSTRLEN', key, id])) : [];
  const short = ids.filter((_, at) => sizes[at] <= MAX_LOADED_FIELD_BYTES);
  const [values] = short.length > 0 ? await reader.read(['HMGET', key, ...short]) : [[]];
  const loaded = new Map(short.map((id, at) => [id, values[at]]));
  const rows = ids.map((id, at) => (loaded.has(id) ? { id, value: loaded.get(id) } : { id, value: '', unloadedBytes: sizes[at] }));
  return rows.filter(({ value }) => value !== null);
}

/** The pages of a hash that may have such values. @type {Collection['page']} */
export const fieldPage = async (reader, key, { position, size }) => {
  const [[cursor, ids]] = await reader.read(['HSCAN', key, position || '0', 'COUNT', size, 'NOVALUES']);
  return { rows: await fieldRows(reader, key, ids), next: cursor === '0' ? null : cursor };
};

/** @param {Bytes} key @param {Row} row @returns {Guard} */
const sameField = (key, { id, value }) => ({ read: ['HGET', key, id], expected: value });

/** @type {Collection} */
export const HASH = {
  noun: 'field',
  lengthCommand: 'HLEN',
  page: scanned('HSCAN', pairRows),
  search: { command: 'HSCAN', rowsOf: pairRows, recheck: rechecked('HMGET') },
  async annotate(reader, { key, may }, rows) {
    if (!may('HPEXPIRETIME')) return rows;
    const [times] = await reader.read(['HPEXPIRETIME', key, 'FIELDS', rows.length, ...rows.map(({ id }) => id)]);
    return rows.map((row, index) => (times[index] > 0 ? { ...row, expiresAt: Number(times[index]) } : row));
  },
  columns: ['Field', 'Value'],
  cells: (row) => [
    [cell(row.id), row.expiresAt && h('span.below', { title: time(row.expiresAt) }, `Expires ${remaining(row.expiresAt)}`)],
    unloadedBytesOf(row) ? shown('', { size: unloadedBytesOf(row) }) : cell(row.value),
  ],
  add: {
    needs: ['HSETNX'],
    inputs: () => [nameInput('Field'), valueInput('Value')],
    edit: (key, [name, value]) => conditional(['HSETNX', key, name, value]),
  },
  change: {
    needs: ['EVAL', 'HSETEX'],
    input: (value) => valueInput('Value', value),
    // HSET would remove the field's expiry.
    edit: (key, row, value) => ({ guard: sameField(key, row), writes: [['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, row.id, value]] }),
  },
  remove: { needs: ['EVAL', 'HDEL'], edit: (key, row) => ({ guard: sameField(key, row), writes: [['HDEL', key, row.id]] }) },
};

/** @param {Bytes} key @param {Row} row @returns {Guard} */
const sameElement = (key, { id, value }) => ({ read: ['LINDEX', key, id], expected: value });

/** @type {Collection} */
export const LIST = {
  noun: 'element',
  lengthCommand: 'LLEN',
  async page(reader, key, { position, size, isReversed }, length) {
    const from = Number(position || (isReversed ? Math.max(0, length - 1) : 0));
    const first = isReversed ? Math.max(0, from - size + 1) : from;
    /** @type {Bytes[][]} */
    const [values] = await reader.read(['LRANGE', key, first, isReversed ? from : from + size - 1]);
    const rows = values.map((value, index) => ({ id: String(first + index), value }));
    const next = isReversed ? first - 1 : first + size;
    return { rows: isReversed ? rows.reverse() : rows, next: next >= 0 && next < length ? String(next) : null };
  },
  start: { label: 'From index', pattern: '\\d{1,15}' },
  orders: ['Head first', 'Tail first'],
  columns: ['Index', 'Value'],
  cells: ({ id, value }) => [h('span.number', integer(Number(id))), cell(value)],
  add: {
    needs: ['LPUSH', 'RPUSH'],
    inputs: () => [valueInput('Value'), choiceInput('Position', { RPUSH: 'At the tail', LPUSH: 'At the head' })],
    edit: (key, [value, command]) => ({ writes: [[command, key, value]] }),
  },
  change: {
    needs: ['EVAL', 'LSET'],
    input: (value) => valueInput('Value', value),
    edit: (key, row, value) => ({ guard: sameElement(key, row), writes: [['LSET', key, row.id, value]] }),
  },
  remove: {
    needs: ['EVAL', 'LSET', 'LREM'],
    // No command removes by index, and the value may occur elsewhere too.
    edit: (key, row) =>
      ({ guard: sameElement(key, row), writes: [['LSET', key, row.id, PLACEHOLDER], ['LREM', key, 1, PLACEHOLDER]] }),
  },
};

/** The old member exists, and the new one would not merge with another. @param {Bytes} key @param {Bytes} old @param {Bytes} member @returns {Guard} */
const replaceable = (key, old, member) => ({
  read: ['SMISMEMBER', key, old, member],
  expected: member === old ? '1 1' : '1 0',
  currentOf(flags) {
    if (flags === '1 1') throw new Error('this member exists already, so nothing was written.');
    return null;
  },
});

/** @type {Collection} */
export const SET = {
  noun: 'member',
  lengthCommand: 'SCARD',
  page: scanned('SSCAN', memberRows),
  search: {
    command: 'SSCAN',
    rowsOf: memberRows,
    async recheck(reader, key, ids) {
      const [flags] = await reader.read(['SMISMEMBER', key, ...ids]);
      return ids.map((id, index) => (flags[index] ? id : null));
    },
  },
  isUnordered: true,
  columns: ['Member'],
  cells: ({ id }) => [cell(id)],
  add: { needs: ['SADD'], inputs: () => [valueInput('Member')], edit: (key, [member]) => conditional(['SADD', key, member]) },
  change: {
    needs: ['EVAL', 'SADD', 'SREM'],
    input: (member) => valueInput('Member', member),
    // Adding comes first, because a set that becomes empty loses its expiry.
    edit: (key, { id }, member) => ({
      guard: replaceable(key, id, member),
      writes: member === id ? [] : [['SADD', key, member], ['SREM', key, id]],
    }),
  },
  remove: { needs: ['SREM'], edit: (key, { id }) => conditional(['SREM', key, id]) },
};

/** @param {Bytes} key @param {Row} row @returns {Guard} */
const sameScore = (key, { id, value }) => ({ read: ['ZSCORE', key, id], expected: value });

/** @param {Row} row */
const scoreOf = ({ value }) => Number(value.replace('inf', 'Infinity'));

/** @type {Collection} */
export const SORTED_SET = {
  noun: 'member',
  lengthCommand: 'ZCARD',
  async page(reader, key, { position, size, isReversed }, length) {
    const first = Number(position);
    const [flat] = await reader.read(['ZRANGE', key, first, first + size - 1, ...(isReversed ? ['REV'] : []), 'WITHSCORES']);
    return { rows: pairRows(flat), next: first + size < length ? String(first + size) : null };
  },
  search: { command: 'ZSCAN', rowsOf: pairRows, recheck: rechecked('ZMSCORE') },
  orders: ['Lowest first', 'Highest first'],
  // Equal infinities differ by NaN.
  compare: (a, b) => scoreOf(a) - scoreOf(b) || (a.id < b.id ? -1 : 1),
  columns: ['Score', 'Member'],
  cells: ({ id, value }) => [h('span.number', value), cell(id)],
  contentOf: ({ id }) => id,
  add: {
    needs: ['ZADD'],
    inputs: () => [valueInput('Member'), scoreInput('0')],
    edit: (key, [member, score]) => conditional(['ZADD', key, 'NX', score, member]),
  },
  change: {
    needs: ['EVAL', 'ZADD'],
    input: scoreInput,
    edit: (key, row, score) => ({ guard: sameScore(key, row), writes: [['ZADD', key, score, row.id]] }),
  },
  remove: { needs: ['EVAL', 'ZREM'], edit: (key, row) => ({ guard: sameScore(key, row), writes: [['ZREM', key, row.id]] }) },
};
