// Reads and writes commands as text, with the quoting of `redis-cli`.
//
// Two additions: a quoted argument may span lines, and `\u{200b}` in double quotes is a character,
// because the page prints invisible characters so.
//
// Invariant: `parseCommands` returns exactly the bytes that `quoted` was given.

import { fromHex, fromText, toLossless } from './bytes.js';
import { h } from './dom.js';
import { bytes } from './format.js';
import { HIDDEN_IN_LINE, beginning, marked } from './text.js';

const MAX_CODE_POINT = 0x10ffff;
/** As in `redis-cli`, a quote may open within a word, and ends that word. */
const WORD = /([^ \t\r\n"']*)(?:"([^"\\]*(?:\\[^][^"\\]*)*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?=[ \t\r\n]|$)/y;
const ESCAPE = /\\(?:x([\da-fA-F]{2})|u\{([\da-fA-F]{1,6})\}|([^]))/g;
/** @type {Partial<Record<string, Bytes>>} */
const NAMED = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

/** @param {string} all @param {string | undefined} byte @param {string | undefined} point @param {Bytes} letter */
function unescaped(all, byte, point, letter) {
  if (byte) return fromHex(byte);
  if (!point) return NAMED[letter] ?? letter;
  const code = Number.parseInt(point, 16);
  if (code > MAX_CODE_POINT || !String.fromCodePoint(code).isWellFormed()) throw new Error(`${all} is not a character`);
  return fromText(String.fromCodePoint(code));
}

/** Each line is a command. It throws unless the whole text is valid. @param {string} typed @returns {Bytes[][]} */
export function parseCommands(typed) {
  const source = fromText(typed.replace(/^\ufeff/, ''));
  /** @type {Bytes[][]} */
  const commands = [[]];
  for (let at = 0; at < source.length; ) {
    if (source[at] === '\n') commands.push([]);
    if (' \t\r\n'.includes(source[at])) {
      at += 1;
      continue;
    }
    WORD.lastIndex = at;
    const found = WORD.exec(source);
    if (!found) {
      throw new Error(`line ${source.slice(0, at).split('\n').length}: a quote must be closed, and followed by a space`);
    }
    const [all, bare, double, single] = found;
    commands[commands.length - 1].push(bare + (double?.replace(ESCAPE, unescaped) ?? single?.replaceAll("\\'", "'") ?? ''));
    at += all.length;
  }
  return commands.filter((words) => words.length > 0);
}

/** One argument, in quotes unless it is a plain word. @param {Bytes} word @param {number} maxBytes @returns {Child} */
function quoted(word, maxBytes) {
  const start = beginning(word, maxBytes);
  const decoded = toLossless(start);
  if (start === word && /^[^\s"'\\]+$/.test(decoded) && !HIDDEN_IN_LINE.test(decoded)) return decoded;
  return ['"', marked(decoded.replace(/["\\]/g, '\\$&'), HIDDEN_IN_LINE),
    start !== word && h('i', `… ${bytes(word.length)} in all`), '"'];
}

/** A command as it can be typed. @param {Bytes[]} words @param {number} [maxBytes] of each argument */
export const commandLine = (words, maxBytes = Infinity) =>
  h('code.data', { dir: 'ltr' }, words.map((word, index) => [index > 0 && ' ', quoted(word, maxBytes)]));
