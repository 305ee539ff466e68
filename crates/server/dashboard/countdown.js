// Spans of time that stay current between polls.
//
// Their instants are on the browser's clock, which may be wrong. So they must come from a time to
// live, and never from a timestamp of the cluster.

import { h } from './dom.js';
import { age, time } from './format.js';

const TICK_MS = 1000;

/** @param {number} atMs */
export function remaining(atMs) {
  const left = atMs - Date.now();
  return left > 0 ? `in ${age(Math.ceil(left / 1000))}` : 'expired';
}

/** @type {Record<string, (atMs: number) => string>} */
const WORDINGS = {
  remaining,
  expiry: (atMs) => (atMs > Date.now() ? `Expires ${remaining(atMs)}` : 'Expired'),
  elapsed: (atMs) => `${age(Math.max(0, Date.now() - atMs) / 1000)} ago`,
};

/** @param {string} selector @param {'remaining' | 'expiry' | 'elapsed'} wording @param {number} atMs */
export const ticking = (selector, wording, atMs) =>
  h(selector, { 'data-wording': wording, 'data-at': atMs, title: time(atMs) }, WORDINGS[wording](atMs));

setInterval(() => {
  if (document.hidden) return;
  for (const element of document.querySelectorAll('[data-wording]')) {
    const label = WORDINGS[element.getAttribute('data-wording') ?? ''](Number(element.getAttribute('data-at')));
    if (element.textContent !== label) element.textContent = label;
  }
}, TICK_MS);
