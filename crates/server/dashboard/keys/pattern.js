// The patterns of searches. They are those of SCAN, with two additions: `\xNN` is a byte, and a
// pattern without a wildcard is a prefix.

import { fromHex, fromText, hex, toLossless } from '../bytes.js';
import { HIDDEN_IN_LINE } from '../text.js';
import { NOTATIONS } from './notations.js';

const SPECIAL = /[*?[\]\\]/g;
const ESCAPE = /\\(?:x([\da-fA-F]{2})|([^]))/g;
/** Everything before the first wildcard. */
const LITERAL = /^(?:\\[^]?|[^*?[\\])*/;

/** @param {Bytes} data */
const quoted = (data) => data.replace(SPECIAL, '\\$&');

/** The bytes that a pattern spells, with its wildcards as they are. @param {Bytes} pattern @returns {Bytes} */
const literalOf = (pattern) => pattern.replace(ESCAPE, (_, digits, byte) => byte ?? fromHex(digits));

/** A pattern for this prefix that can be shown in a field. @param {Bytes} prefix @returns {Bytes} */
export const patternOf = (prefix) => (HIDDEN_IN_LINE.test(toLossless(prefix))
  ? quoted(prefix).replace(/[^ -~]/g, (byte) => `\\x${hex(byte.charCodeAt(0))}`)
  : quoted(prefix));

/** Whether a pattern can miss the key that has its text as its name. @param {Bytes} pattern */
export const hidesItsText = (pattern) => /[[\\]/.test(pattern);

/** The name that the page would print as this text, if there is another one. @param {Bytes} text @returns {Bytes} */
export function withEscapesDecoded(text) {
  try {
    return NOTATIONS.Escaped.read(toLossless(text));
  } catch {
    return text;
  }
}

/** @param {HTMLInputElement} input @returns {Bytes} */
export const patternIn = (input) => fromText(input.value);

/**
 * @param {Bytes} pattern
 * @returns {{ prefix: Bytes, glob: Bytes, isPrefix: boolean }} the beginning that all matches
 *   share, the pattern for SCAN, and whether that beginning suffices for a match
 */
export function parsePattern(pattern) {
  const literal = LITERAL.exec(pattern)?.[0] ?? '';
  const prefix = literalOf(literal);
  const isPrefix = /^\**$/.test(pattern.slice(literal.length));
  const glob = isPrefix
    ? `${quoted(prefix)}*`
    : pattern.replace(ESCAPE, (all, digits) => (digits ? quoted(fromHex(digits)) : all));
  return { prefix, glob, isPrefix };
}
