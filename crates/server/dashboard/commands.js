// Runs Redis commands through `/redis`, and converts their lines and replies.

import { exchange } from './api.js';

const WORD = /\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s"']\S*))(?:\s+|$)/gy;
/** @type {Record<string, string>} */
const ESCAPES = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\' };

/** @param {string} all @param {string} letter */
function unescaped(all, letter) {
  if (letter in ESCAPES) return ESCAPES[letter];
  throw new Error(`the escape ${all} is not supported; use single quotes for a backslash`);
}

/** Splits a line at spaces, except in quotes. @param {string} line */
export function words(line) {
  const found = [...line.matchAll(WORD)];
  if (found.map(([all]) => all).join('') !== line) throw new Error('a quote must be closed, and followed by a space');
  return found.map(([, double, single, bare]) => double?.replace(/\\(.)/g, unescaped) ?? single ?? bare);
}

/** @param {string[]} command @param {string} [database] @param {Record<string, string>} [headers] */
export const run = (command, database = '0', headers = {}) =>
  exchange(`redis/db/${database}`, 'POST', command, { 'Upstash-Encoding': 'base64', ...headers });
