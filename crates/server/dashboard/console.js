// The Console view: runs any command at a chosen level, in one session.

import { asFailure } from './api.js';
import { fromText } from './bytes.js';
import { run, words } from './commands.js';
import { byId, field, h, render } from './dom.js';
import { hotKeysPoll, openHotKeys } from './hot-keys.js';
import { HIDDEN_IN_LINES, beginning, shown, text } from './text.js';
import { LEVELS, badge, levelName } from './widgets.js';

const MAX_ENTRIES = 50;
const MAX_ELEMENTS = 1000;
const MAX_STRING_BYTES = 32 * 1024;

const [line, level, database] = [field('line'), field('level'), field('console-database')];
/** Newest first. @type {string[]} */
const lines = [];
let recalled = -1;
let session = '';
/** Commands run in turn, because each needs the session of the one before. */
let queue = Promise.resolve();

/** A nested error is not encoded. @param {string} encoded @returns {Bytes} */
function decoded(encoded) {
  try {
    return /\s/.test(encoded) ? fromText(encoded) : atob(encoded);
  } catch {
    return fromText(encoded);
  }
}

/** Keeps line breaks. Those of `INFO` are CRLF; any other CR is shown as an escape. @param {string} encoded */
function string(encoded) {
  const data = decoded(encoded);
  const start = beginning(data, MAX_STRING_BYTES);
  const size = start === data ? undefined : data.length;
  return shown(start.replaceAll('\r\n', '\n'), { size, hidden: HIDDEN_IN_LINES });
}

/** @param {unknown} value @param {{ elements: number }} budget @returns {Child} */
function reply(value, budget) {
  if (typeof value === 'string') return string(value);
  if (!Array.isArray(value)) return h('code', value === null ? '(nil)' : `(integer) ${value}`);
  if (value.length === 0) return h('code', '(empty array)');
  const items = [];
  while (items.length < value.length && budget.elements-- > 0) items.push(h('li', reply(value[items.length], budget)));
  return [h('ol', items), items.length < value.length && h('i', `… ${value.length} elements in all`)];
}

/** @param {Element} outcome @param {string} typed @param {string} db @param {string} consistency */
async function send(outcome, typed, db, consistency) {
  try {
    const { json, headers } = await run(words(typed), db, { consistency, 'upstash-sync-token': session });
    const achieved = headers.get('consistency');
    session = headers.get('upstash-sync-token') ?? '';
    render(outcome,
      achieved && levelName(achieved),
      json.result === 'OK' ? h('code', 'OK') : reply(json.result, { elements: MAX_ELEMENTS }),
      headers.get('state') === 'tentative' && [' ', badge('warn', 'tentative')]);
  } catch (error) {
    const { status, message } = asFailure(error);
    render(outcome, badge('bad', 'Error'), ' ', text(status ? message : `${message}; the command may have run`));
  }
}

byId('command').addEventListener('submit', (event) => {
  event.preventDefault();
  const [typed, db, consistency, log] = [line.value.trim(), database.value, level.value, byId('replies')];
  if (!typed) return;
  const outcome = h('div.reply', 'Running…');
  log.prepend(h('div.exchange', h('div', `${db}> `, text(typed)), outcome));
  log.children[MAX_ENTRIES]?.remove();
  lines.length = Math.min(lines.unshift(typed), MAX_ENTRIES);
  [line.value, recalled] = ['', -1];
  queue = queue.then(() => send(outcome, typed, db, consistency));
});
line.addEventListener('keydown', (event) => {
  const step = { ArrowUp: 1, ArrowDown: -1 }[event.key];
  if (!step) return;
  event.preventDefault();
  recalled = Math.max(-1, Math.min(recalled + step, lines.length - 1));
  line.value = lines[recalled] ?? '';
});
render(level, LEVELS.map((name) => h('option', name)));
render(database, Array.from({ length: 16 }, (_, index) => h('option', index)));

/** @type {View} */
export const commandConsole = { id: 'console', polls: [hotKeysPoll], open: openHotKeys };
