// The short forms in which rows show names, values, types and expiries.

import { h } from '../dom.js';
import { age } from '../format.js';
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

/** @param {number} atMs */
export function remaining(atMs) {
  const left = atMs - Date.now();
  return left > 0 ? `in ${age(Math.ceil(left / 1000))}` : 'expired';
}
