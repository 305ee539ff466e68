// Indents and colors JSON.
//
// It works on tokens. Parsing would round large numbers, reorder members and drop repeated ones.

import { h } from '../dom.js';
import { HIDDEN_IN_LINE, marked } from '../text.js';
import { MAX_JSON_INDENT } from './limits.js';

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
/** The same, with the spaces and with the colon of a name. */
const COLORED_TOKEN = /("[^"\\]*(?:\\.[^"\\]*)*")(:?)|([^\s{}[\],:"]+)|[\s{}[\],:]+/g;

/** Why a text is not JSON, or null if it is. @param {string} text */
export function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
}

/** Whether a text is a JSON object or array. @param {string} text */
export const isJson = (text) => /^\s*[{[]/.test(text) && jsonError(text) === null;

/** @param {string} json */
export const compact = (json) => (json.match(TOKEN) ?? []).join('');

/** @param {string} json */
export function indented(json) {
  const tokens = json.match(TOKEN) ?? [];
  let depth = 0;
  /** @param {number} step */
  const newLine = (step) => `\n${'  '.repeat(Math.min((depth += step), MAX_JSON_INDENT))}`;
  /** @param {string | undefined} token */
  const opens = (token) => token === '{' || token === '[';
  /** @param {string | undefined} token */
  const closes = (token) => token === '}' || token === ']';
  return tokens.map((token, index) => {
    if (opens(token)) return closes(tokens[index + 1]) ? token : token + newLine(1);
    if (closes(token)) return opens(tokens[index - 1]) ? token : newLine(-1) + token;
    if (token === ',') return token + newLine(0);
    return token === ':' ? ': ' : token;
  }).join('');
}

/** @param {string} lines whole lines of indented JSON @returns {Child} */
export const colored = (lines) => [...lines.matchAll(COLORED_TOKEN)].map(([all, string, colon, literal]) => {
  if (string) return [h(colon ? 'span.member' : 'span.string', marked(string, HIDDEN_IN_LINE)), colon];
  return literal ? h('span.literal', literal) : all;
});
