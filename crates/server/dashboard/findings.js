// The findings of the health checks, the most severe first.

import { h } from './dom.js';
import { time } from './format.js';
import { badge, scroller, sentence } from './widgets.js';

/** @type {Record<string, Tone>} */
const TONES = { critical: 'bad', warning: 'warn', info: 'info' };
const ORDER = Object.keys(TONES);

/** @param {Finding[]} found */
export function findings(found) {
  const sorted = found.toSorted((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
  const tone = sorted.length ? (TONES[sorted[0].severity] ?? 'info') : 'good';
  const title = { good: 'All health checks pass', bad: 'The cluster has a critical problem',
    warn: 'The cluster needs attention', info: 'The cluster is healthy', plain: '' }[tone];
  return h(`div.health.${tone}`,
    h('header', h('h2', title), h('p', `Checked at ${time(Date.now())}`)),
    sorted.length > 0 && scroller('Findings', h('ul', sorted.map(({ severity, kind, message, action }) =>
      h('li',
        badge(TONES[severity] ?? 'info', severity),
        h('div', h('strong', sentence(message)), h('p', sentence(action))),
        h('code.kind', kind))))));
}
