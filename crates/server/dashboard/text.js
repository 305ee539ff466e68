// Shows keys and values as text. Whatever is invisible or is not UTF-8 becomes an escape.

import { RAW_BYTE_OFFSET, fromApi, fromText, hex, toLossless } from './bytes.js';
import { h } from './dom.js';
import { bytes } from './format.js';

/** Controls, bidirectional overrides, other invisible characters, and bytes that are not UTF-8. */
const HIDDEN = String.raw`\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}`;
/** What needs an escape in a single line. */
export const HIDDEN_IN_LINE = new RegExp(`([${HIDDEN}]+)`, 'u');
/** The same where line feeds and tabs lay the text out. */
export const HIDDEN_IN_LINES = new RegExp(String.raw`([[${HIDDEN}]--[\n\t]]+)`, 'v');
/** @type {Record<string, string>} */
const NAMED = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** `\x` always stands for one byte, and `\u` for the UTF-8 of a character. @param {string} character */
function escaped(character) {
  const code = character.codePointAt(0) ?? 0;
  if (!character.isWellFormed()) return `\\x${hex(code - RAW_BYTE_OFFSET)}`;
  return NAMED[character] ?? (code < 0x80 ? `\\x${hex(code)}` : `\\u{${hex(code)}}`);
}

/** @param {string} characters */
export const escapes = (characters) => [...characters].map(escaped).join('');

/** @param {string} decoded @param {RegExp} hidden @returns {Child} */
export const marked = (decoded, hidden) =>
  decoded.split(hidden).map((part, index) => (index % 2 ? h('span.escape', escapes(part)) : part));

/**
 * @param {Bytes} data
 * @param {{ size?: number, hidden?: RegExp }} [options] `size` is that of the whole, of which `data` is the beginning
 */
export const shown = (data, { size = data.length, hidden = HIDDEN_IN_LINE } = {}) =>
  h('code.data', { dir: 'ltr' },
    marked(toLossless(data), hidden),
    size === 0 && h('i', 'empty'),
    size > data.length && h('i', `… ${bytes(size)} in all`));

/** About the first `limit` bytes, without a part of a character. @param {Bytes} data @param {number} limit */
export function beginning(data, limit) {
  const continued = /^[\x80-\xbf]{0,3}/.exec(data.slice(limit, limit + 3))?.[0] ?? '';
  return data.slice(0, limit + continued.length);
}

/** @param {ApiText | string} source */
export const text = (source) => (typeof source === 'string'
  ? shown(fromText(source))
  : shown(fromApi(source), { size: source.truncated ? source.bytes : undefined }));
