// Shows keys and values as text, and encodes keys for URLs. Both can hold any bytes.

import { h } from './dom.js';
import { bytes } from './format.js';

/** Controls, bidirectional overrides and other characters that are invisible or reorder text. */
const INVISIBLE = /([\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]+)/u;
const NOT_ASCII = /([^ -~]+)/;
/** @type {Record<string, string>} */
const NAMED = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** @param {string} character */
const hex = (character) => (character.codePointAt(0) ?? 0).toString(16).padStart(2, '0');

/** @param {string} character */
const escaped = (character) =>
  NAMED[character] ?? (character <= '\xff' ? `\\x${hex(character)}` : `\\u{${hex(character)}}`);

/** Data that is not UTF-8 is shown byte by byte. @param {ApiText | string} source */
export function text(source) {
  const data = typeof source === 'string' ? { text: source } : source;
  const parts = data.base64 ? atob(data.base64).split(NOT_ASCII) : data.text.split(INVISIBLE);
  return h('code.data', { dir: 'ltr' },
    parts.map((part, index) => (index % 2 ? h('span.escape', [...part].map(escaped).join('')) : part)),
    data.text === '' && h('i', 'empty'),
    data.truncated && h('i', `… ${bytes(data.bytes ?? 0)} in all`));
}

/** @param {ApiText} key */
export const encodeKey = (key) => key.base64
  ? [...atob(key.base64)].map((byte) => `%${hex(byte)}`).join('')
  : encodeURIComponent(key.text.toWellFormed());

/** @param {string} encoded @returns {ApiText} */
export function decodeKey(encoded) {
  try {
    return { text: decodeURIComponent(encoded) };
  } catch {
    const raw = encoded.replace(/%([\da-f]{2})|[^ -~]/gi, (_, code) =>
      code ? String.fromCharCode(parseInt(code, 16)) : '?');
    return { text: raw, base64: btoa(raw) };
  }
}
