// The notations in which bytes are typed: text, text with escapes, and hexadecimal.
//
// Invariant: if `write` returns a text, a field keeps it exactly and `read` returns the same bytes.
// So saving never alters what the user did not edit.

import { fromHex, fromText, hex, toLossless } from '../bytes.js';
import { HIDDEN_IN_LINE, HIDDEN_IN_LINES, escapes } from '../text.js';

const HEX_LINE_BYTES = 16;
const MAX_CODE_POINT = 0x10ffff;
/** @type {Partial<Record<string, Bytes>>} */
const NAMED = { n: '\n', r: '\r', t: '\t', '\\': '\\' };

/** @param {boolean} isLine */
const hiddenIn = (isLine) => (isLine ? HIDDEN_IN_LINE : HIDDEN_IN_LINES);

/** @param {string} typed @returns {Bytes} */
function readText(typed) {
  if (!typed.isWellFormed()) throw new Error('the text has an incomplete character');
  return fromText(typed);
}

/** @param {string} _ @param {string | undefined} byte @param {string | undefined} point @param {string} letter */
function unescaped(_, byte, point, letter) {
  if (byte) return fromHex(byte);
  const code = Number.parseInt(point ?? '', 16);
  const data = code <= MAX_CODE_POINT ? readText(String.fromCodePoint(code)) : NAMED[letter];
  if (data) return data;
  throw new Error('a backslash must begin `\\\\`, `\\n`, `\\r`, `\\t`, a byte such as `\\xff`, or a character such as `\\u{200b}`');
}

/** @param {Bytes} data */
export const hexBytes = (data) => [...data].map((byte) => hex(byte.charCodeAt(0))).join(' ');

/** @param {Bytes} data */
export const hexLines = (data) => data.match(new RegExp(`[^]{1,${HEX_LINE_BYTES}}`, 'g')) ?? [];

/** @type {Record<string, Notation>} */
export const NOTATIONS = {
  Text: {
    write: (data, isLine) => (hiddenIn(isLine).test(toLossless(data)) ? null : toLossless(data)),
    read: readText,
  },
  Escaped: {
    write: (data, isLine) => toLossless(data).split(hiddenIn(isLine))
      .map((part, index) => (index % 2 ? escapes(part) : part.replaceAll('\\', '\\\\'))).join(''),
    read: (typed) => readText(typed).replace(/\\(?:x([\da-fA-F]{2})|u\{([\da-fA-F]{1,6})\}|([^]?))/g, unescaped),
  },
  Hex: {
    write: (data, isLine) => hexLines(data).map(hexBytes).join(isLine ? ' ' : '\n'),
    read(typed) {
      const groups = typed.split(/\s+/);
      if (groups.some((group) => group.length % 2 === 1 || /[^\da-f]/i.test(group))) {
        throw new Error('hexadecimal needs two digits from 0 to f for each byte');
      }
      return groups.join('').replace(/../g, fromHex);
    },
  },
};

/** Whether hexadecimal suits the data better than text. @param {Bytes} data */
export const isBinary = (data) => data.includes('\0') || !toLossless(data).isWellFormed();
