// Marks where two long values differ: everything between their common beginning and common end.

import { toLossless } from './bytes.js';
import { h } from './dom.js';
import { bytes, integer } from './format.js';
import { HIDDEN_IN_LINE, marked } from './text.js';

/** The equal bytes that are shown on each side. */
const CONTEXT_BYTES = 32;
/** What is shown of each end of a long difference. */
const END_BYTES = 200;
/** A shorter value is compared at one look. */
export const MIN_COMPARED_BYTES = 2 * CONTEXT_BYTES;

/** Moves a position out of a character of UTF-8. @param {Bytes} data @param {number} at @param {1 | -1} step */
function aligned(data, at, step) {
  let position = Math.max(0, Math.min(at, data.length));
  for (let moved = 0; moved < 3 && position > 0 && /[\x80-\xbf]/.test(data[position] ?? ''); moved++) position += step;
  return position;
}

/** @param {Bytes} data */
const escaped = (data) => marked(toLossless(data), HIDDEN_IN_LINE);

/** The part of `data` that differs from `other`, with its position. @param {Bytes} data @param {Bytes} other */
export function difference(data, other) {
  const shorter = Math.min(data.length, other.length);
  let head = 0;
  while (head < shorter && data[head] === other[head]) head += 1;
  let tail = 0;
  while (tail < shorter - head && data[data.length - 1 - tail] === other[other.length - 1 - tail]) tail += 1;
  const start = aligned(data, head, -1);
  const end = aligned(data, data.length - tail, 1);
  const from = aligned(data, start - CONTEXT_BYTES, -1);
  const to = aligned(data, end + CONTEXT_BYTES, 1);
  const part = end - start <= 3 * END_BYTES ? escaped(data.slice(start, end)) : [
    escaped(data.slice(start, aligned(data, start + END_BYTES, 1))),
    h('i', ` … ${bytes(end - start)} in all … `),
    escaped(data.slice(aligned(data, end - END_BYTES, -1), end)),
  ];
  return h('p.difference', h('small', `At byte ${integer(start + 1)}: `), h('code.data', { dir: 'ltr' },
    from > 0 && h('i', '…'), escaped(data.slice(from, start)),
    h('mark', end > start ? part : h('i', 'nothing')),
    escaped(data.slice(end, to)), to < data.length && h('i', '…')));
}
