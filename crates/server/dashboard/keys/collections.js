// Hashes, lists, sets and sorted sets: how each is paged, searched and edited.

import { ticking } from '../countdown.js';
import { h } from '../dom.js';
import { integer } from '../format.js';
import { shown } from '../text.js';
import { cell } from './cells.js';
import { GONE, conditional, randomId, stillExists, unchangedSince } from './edits.js';
import { choiceInput, nameInput, valueInput, wordInput } from './inputs.js';
import { MAX_LOADED_FIELD_BYTES } from './limits.js';
import { instantOf, pairsOf } from './redis.js';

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

/**
 * Adds an element that must not exist yet, to a key that must still exist.
 * @param {string} noun @param {Creation} create @param {(key: Bytes, name: Bytes) => Command} lookUp
 * @param {Bytes | null} absent its reply if the element does not exist
 * @returns {Addition}
 */
const addition = (noun, { needs, inputs, command }, lookUp, absent = '0') => ({
  needs: ['EVAL', 'EXISTS', String(lookUp('', '')[0]), ...needs],
  inputs,
  edit: (key, words) => ({
    guards: [stillExists(key), { read: lookUp(key, words[0]), expected: absent, obstacle: `this ${noun} exists already` }],
    writes: [command(key, words)],
  }),
});

/**
 * The rows of those fields that exist, without the values that are too long.
 * @param {Reader} reader @param {Bytes} key @param {Bytes[]} ids @returns {Promise<Row[]>}
 */
export async function fieldRows(reader, key, ids) {
  const sizes = ids.length > 0 ? await reader.read(...ids.map((id) => ['HSTRLEN', key, id])) : [];
  const { version } = reader;
  const short = ids.filter((_, at) => sizes[at] <= MAX_LOADED_FIELD_BYTES);
  const [values] = short.length > 0 ? await reader.read(['HMGET', key, ...short]) : [[]];
  const loaded = new Map(short.map((id, at) => [id, values[at]]));
  const rows = ids.map((id, at) => (loaded.has(id) ? { id, value: loaded.get(id) } : { id, value: '', unloadedBytes: sizes[at], version }));
  return rows.filter(({ value }) => value !== null);
}

/** The pages of a hash that may have such values. @type {Collection['page']} */
export const fieldPage = async (reader, key, { position, size }) => {
  const [[cursor, ids]] = await reader.read(['HSCAN', key, position || '0', 'COUNT', size, 'NOVALUES']);
  return { rows: await fieldRows(reader, key, ids), next: cursor === '0' ? null : cursor };
};

/** A value that was not loaded cannot be compared. @param {Bytes} key @param {Row} row @returns {Guard[]} */
const sameField = (key, { id, value, unloadedBytes, version = '0' }) => (unloadedBytes
  ? [{ read: ['HEXISTS', key, id], expected: '1', obstacle: GONE },
    unchangedSince(key, version, 'another client has changed the hash, and perhaps this field')]
  : [{ read: ['HGET', key, id], expected: value }]);

/** @type {Creation} */
const NEW_FIELD = {
  needs: ['HSET'],
  inputs: () => [nameInput('Field'), valueInput('Value')],
  command: (key, [name, value]) => ['HSET', key, name, value],
};

/** @type {Collection} */
export const HASH = {
  noun: 'field',
  lengthCommand: 'HLEN',
  reads: ['HLEN', 'HSCAN'],
  page: scanned('HSCAN', pairRows),
  search: { command: 'HSCAN', needs: ['HMGET'], rowsOf: pairRows, recheck: rechecked('HMGET') },
  async annotate(reader, { key, may }, rows) {
    if (!may('HPTTL')) return rows;
    const [ttls] = await reader.read(['HPTTL', key, 'FIELDS', rows.length, ...rows.map(({ id }) => id)]);
    return rows.map((row, index) => ({ ...row, expiresAt: instantOf(ttls[index]) }));
  },
  columns: ['Field', 'Value'],
  cells: (row) => [
    [cell(row.id), row.expiresAt && ticking('span.below', 'expiry', row.expiresAt)],
    row.unloadedBytes ? shown('', { size: row.unloadedBytes }) : cell(row.value),
  ],
  create: NEW_FIELD,
  add: addition('field', NEW_FIELD, (key, name) => ['HEXISTS', key, name]),
  change: {
    needs: ['EVAL', 'HGET', 'HSETEX'],
    input: (value) => valueInput('Value', value),
    // HSET would remove the field's expiry.
    edit: (key, row, value) => ({ guards: sameField(key, row), writes: [['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, row.id, value]] }),
  },
  remove: {
    needs: ['EVAL', 'HGET', 'HDEL'],
    edit: (key, row) => ({ guards: sameField(key, row), writes: [['HDEL', key, row.id]] }),
  },
};

/**
 * An element has no identity besides its index, which a change of the list can give to another one.
 * If the element or its neighbors differ, the edit is impossible. If they are the same in a changed
 * list, equal values may have taken their places, and the user decides.
 * @param {Bytes} key @param {Row} row @returns {Guard[]}
 */
const samePlace = (key, { id, value, neighbors = [], version = '0' }) => [
  stillExists(key),
  ...[{ id, value }, ...neighbors].map((element) =>
    ({ read: ['LINDEX', key, element.id], expected: element.value, obstacle: 'the list has moved or changed at this index' })),
  unchangedSince(key, version, 'the list has changed. This index has the same value, but it may be an equal element that has moved here'),
];
const PLACE_NEEDS = ['EVAL', 'EXISTS', 'LINDEX', 'DESCRIBE'];

/** @type {Collection} */
export const LIST = {
  noun: 'element',
  lengthCommand: 'LLEN',
  reads: ['LLEN', 'LRANGE'],
  async page(reader, key, { position, size, isReversed }, length) {
    const from = Number(position || (isReversed ? Math.max(0, length - 1) : 0));
    const first = isReversed ? Math.max(0, from - size + 1) : from;
    /** @type {Bytes[][]} */
    const [values] = await reader.read(['LRANGE', key, first, isReversed ? from : from + size - 1]);
    const elements = values.map((value, index) => ({ id: String(first + index), value }));
    const rows = elements.map((element, index) =>
      ({ ...element, neighbors: [elements[index - 1], elements[index + 1]].filter(Boolean), version: reader.version }));
    const next = isReversed ? first - 1 : first + size;
    return { rows: isReversed ? rows.reverse() : rows, next: next >= 0 && next < length ? String(next) : null };
  },
  start: { label: 'From index', pattern: '\\d{1,15}' },
  orders: ['Head first', 'Tail first'],
  columns: ['Index', 'Value'],
  cells: ({ id, value }) => [h('span.number', integer(Number(id))), cell(value)],
  create: { needs: ['RPUSH'], inputs: () => [valueInput('Value')], command: (key, [value]) => ['RPUSH', key, value] },
  add: {
    needs: ['LPUSHX', 'RPUSHX'],
    inputs: () => [valueInput('Value'), choiceInput('Position', { RPUSHX: 'At the tail', LPUSHX: 'At the head' })],
    edit: (key, [value, command]) => conditional([command, key, value], 'the key no longer exists'),
  },
  change: {
    needs: [...PLACE_NEEDS, 'LSET'],
    input: (value) => valueInput('Value', value),
    edit: (key, row, value) => ({ guards: samePlace(key, row), writes: [['LSET', key, row.id, value]] }),
  },
  remove: {
    needs: [...PLACE_NEEDS, 'LSET', 'LREM'],
    // No command removes by index, and the value may occur elsewhere too.
    edit: (key, row) =>
      ({ guards: samePlace(key, row), writes: [['LSET', key, row.id, PLACEHOLDER], ['LREM', key, 1, PLACEHOLDER]] }),
  },
};

/** The old member exists, and the new one would not merge with another. @param {Bytes} key @param {Bytes} old @param {Bytes} member @returns {Guard[]} */
const replaceable = (key, old, member) => [
  { read: ['SISMEMBER', key, old], expected: '1', obstacle: GONE },
  { read: ['SISMEMBER', key, member], expected: member === old ? '1' : '0', obstacle: 'this member exists already' },
];

/** @type {Creation} */
const NEW_MEMBER = { needs: ['SADD'], inputs: () => [valueInput('Member')], command: (key, [member]) => ['SADD', key, member] };

/** @type {Collection} */
export const SET = {
  noun: 'member',
  lengthCommand: 'SCARD',
  reads: ['SCARD', 'SSCAN'],
  page: scanned('SSCAN', memberRows),
  search: {
    command: 'SSCAN',
    needs: ['SMISMEMBER'],
    rowsOf: memberRows,
    async recheck(reader, key, ids) {
      const [flags] = await reader.read(['SMISMEMBER', key, ...ids]);
      return ids.map((id, index) => (flags[index] ? id : null));
    },
  },
  isUnordered: true,
  columns: ['Member'],
  cells: ({ id }) => [cell(id)],
  create: NEW_MEMBER,
  add: addition('member', NEW_MEMBER, (key, member) => ['SISMEMBER', key, member]),
  change: {
    needs: ['EVAL', 'SISMEMBER', 'SADD', 'SREM'],
    input: (member) => valueInput('Member', member),
    // Adding comes first, because a set that becomes empty loses its expiry.
    edit: (key, { id }, member) => ({
      guards: replaceable(key, id, member),
      writes: member === id ? [] : [['SADD', key, member], ['SREM', key, id]],
    }),
  },
  remove: { needs: ['SREM'], edit: (key, { id }) => conditional(['SREM', key, id]) },
};

/** @param {Bytes} key @param {Row} row @returns {Guard[]} */
const sameScore = (key, { id, value }) => [{ read: ['ZSCORE', key, id], expected: value }];

/** @type {Creation} */
const NEW_SCORE = {
  needs: ['ZADD'],
  inputs: () => [valueInput('Member'), scoreInput('0')],
  command: (key, [member, score]) => ['ZADD', key, score, member],
};

/** @param {Row} row */
const scoreOf = ({ value }) => Number(value.replace('inf', 'Infinity'));

/** @type {Collection} */
export const SORTED_SET = {
  noun: 'member',
  lengthCommand: 'ZCARD',
  reads: ['ZCARD', 'ZRANGE'],
  async page(reader, key, { position, size, isReversed }, length) {
    const first = Number(position);
    const [flat] = await reader.read(['ZRANGE', key, first, first + size - 1, ...(isReversed ? ['REV'] : []), 'WITHSCORES']);
    return { rows: pairRows(flat), next: first + size < length ? String(first + size) : null };
  },
  search: { command: 'ZSCAN', needs: ['ZSCAN', 'ZMSCORE'], rowsOf: pairRows, recheck: rechecked('ZMSCORE') },
  orders: ['Lowest first', 'Highest first'],
  // Equal infinities differ by NaN.
  compare: (a, b) => scoreOf(a) - scoreOf(b) || (a.id < b.id ? -1 : 1),
  columns: ['Score', 'Member'],
  cells: ({ id, value }) => [h('span.number', value), cell(id)],
  contentOf: ({ id }) => id,
  create: NEW_SCORE,
  add: addition('member', NEW_SCORE, (key, member) => ['ZSCORE', key, member], null),
  change: {
    needs: ['EVAL', 'ZSCORE', 'ZADD'],
    input: scoreInput,
    edit: (key, row, score) => ({ guards: sameScore(key, row), writes: [['ZADD', key, score, row.id]] }),
  },
  remove: { needs: ['EVAL', 'ZSCORE', 'ZREM'], edit: (key, row) => ({ guards: sameScore(key, row), writes: [['ZREM', key, row.id]] }) },
};
