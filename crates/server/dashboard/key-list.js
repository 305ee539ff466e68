// The keys that a search has found, with their type, size and expiry.
//
// Keys arrive in hash order. Only a complete list is sorted, because in a sorted part the keys that
// have yet to arrive would seem not to exist.

import { h } from './dom.js';
import { age, bytes, count, time } from './format.js';
import { encodeKey, text } from './text.js';
import { state, table } from './widgets.js';

const { compare } = new Intl.Collator('en', { numeric: true });

/** @param {FoundKey} entry */
function expiry({ ttl_ms: ttl, readAt }) {
  if (ttl === undefined) return '–';
  if (ttl < 0) return 'never';
  const left = readAt + ttl - Date.now();
  return h('span', { title: time(readAt + ttl) }, left > 0 ? `in ${age(Math.ceil(left / 1000))}` : 'expired');
}

/** @param {boolean} isRestricted @param {boolean} hasPrefix */
function nothingFound(isRestricted, hasPrefix) {
  if (isRestricted) {
    const others = hasPrefix ? 'Others with this prefix' : 'Others';
    return state('No readable keys', `This user may read only some keys. ${others} may exist.`);
  }
  return state('No keys', hasPrefix ? 'No key in this database has this prefix.' : 'This database is empty.');
}

/**
 * @param {FoundKeys} found @param {KeyQuery} query
 * @param {(key: string) => string} addressOf @param {Child} more the button that loads the next page
 */
export function keyList({ keys, cursor, isRestricted }, query, addressOf, more) {
  const isComplete = cursor === null;
  if (isComplete && keys.length === 0) return nothingFound(isRestricted, query.prefix !== '');
  /** @param {ApiText} key */
  const link = (key) =>
    h('a', { href: addressOf(encodeKey(key)), 'aria-current': String(encodeKey(key) === query.key) }, text(key));
  const rows = (isComplete ? keys.toSorted((a, b) => compare(a.key.text, b.key.text)) : keys).map((entry) => [
    entry.key.truncated ? text(entry.key) : link(entry.key),
    entry.type ?? '–',
    entry.memory_bytes === undefined ? '–' : bytes(entry.memory_bytes),
    expiry(entry),
  ]);
  return [
    h('div.key-list', rows.length > 0 && table('Keys', ['Key', 'Type', 'Size', 'Expires'], rows)),
    h('div.row.note',
      h('span.grow', { role: 'status' }, count(keys.length, 'key'), !isComplete && ' so far'),
      !isComplete && more),
    !isComplete && h('p.note', 'The list is incomplete and in no order. Load more, or use a longer prefix.'),
    isRestricted && h('p.note', 'Keys that this user may not read are not listed.'),
  ];
}
