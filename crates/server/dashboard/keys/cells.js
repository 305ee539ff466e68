// The short forms in which rows show names, values and types.

import { h } from '../dom.js';
import { bytes } from '../format.js';
import { beginning, shown } from '../text.js';
import { MAX_CELL_BYTES } from './limits.js';

/** By the reply to TYPE. @type {Record<string, string>} */
export const TYPE_NAMES = {
  string: 'string',
  hash: 'hash',
  list: 'list',
  set: 'set',
  zset: 'sorted set',
  stream: 'stream',
  'ReJSON-RL': 'JSON',
};

/** @param {string} type */
export const typeBadge = (type) => h('span.type', { 'data-type': type }, TYPE_NAMES[type] ?? type);

/** @param {Bytes} data */
export const cell = (data) => shown(beginning(data, MAX_CELL_BYTES), { size: data.length });

/** Long names tend to differ at their end, so it omits their middle. @param {Bytes} key @returns {Child} */
export function keyName(key) {
  if (key.length <= MAX_CELL_BYTES) return shown(key);
  const end = key.slice(beginning(key, key.length - MAX_CELL_BYTES / 2).length);
  return [shown(beginning(key, MAX_CELL_BYTES / 2)), h('small', ` … ${bytes(key.length)} in all … `), shown(end)];
}
