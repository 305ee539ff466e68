// Draws the reply to a command of the console.

import { fromText } from '../bytes.js';
import { h } from '../dom.js';
import { HIDDEN_IN_LINES, beginning, shown, text } from '../text.js';
import { badge, levelName } from '../widgets.js';

const MAX_ELEMENTS = 1000;
const MAX_STRING_BYTES = 32 * 1024;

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
function element(value, budget) {
  if (typeof value === 'string') return string(value);
  if (!Array.isArray(value)) return h('code', value === null ? '(nil)' : `(integer) ${value}`);
  if (value.length === 0) return h('code', '(empty array)');
  const items = [];
  while (items.length < value.length && budget.elements-- > 0) items.push(h('li', element(value[items.length], budget)));
  return [h('ol', items), items.length < value.length && h('i', `… ${value.length} elements in all`)];
}

/** @param {string} message */
export const errorReply = (message) => [badge('bad', 'Error'), ' ', text(message)];

/** @param {ConsoleReply} reply @returns {Child} */
export function replyOf({ status, result, outcomes, level, isTentative, hasNotWaited }) {
  const budget = { elements: MAX_ELEMENTS };
  /** @param {unknown} value */
  const whole = (value) => (value === 'OK' ? h('code', 'OK') : element(value, budget));
  if (status) return h('code', status);
  return [
    level && levelName(level),
    outcomes ? h('ol', outcomes.map((each) => h('li', each.error ? errorReply(each.error) : whole(each.result)))) : whole(result),
    isTentative && [' ', badge('warn', 'tentative')],
    hasNotWaited && h('p.note', 'The command did not wait: in the console, blocking commands return at once.'),
  ];
}
