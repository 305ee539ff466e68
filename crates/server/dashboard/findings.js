// The findings of the health checks, the most severe first, and then their notes.

import { h } from './dom.js';
import { safeAdvice } from './faults.js';
import { time } from './format.js';
import { addressOf, status } from './status.js';
import { badge, scroller, sentence } from './widgets.js';

/** @type {Record<string, Tone>} */
const TONES = { critical: 'bad', warning: 'warn', info: 'info' };
const ORDER = Object.keys(TONES);

/** The hosts of the nodes that a finding is about or mentions. @param {Finding} finding */
function hosts({ nodes, message, action }) {
  const lists = `${message}; ${action}`.match(/\bnodes? \d+((, | and )\d+(?!\.?\d))*/g) ?? [];
  const ids = new Set([...nodes, ...(lists.join().match(/\d+/g) ?? []).map(Number)]);
  const named = status?.nodes.filter(({ id }) => ids.has(id)) ?? [];
  return named.length > 0 &&
    h('p.hosts', named.map((node) => h('span', `Node ${node.id}: `, h('code', addressOf(node)))));
}

/** A healthy cluster can still have lost writes or delayed requests. @param {Finding[]} sorted @param {Finding[]} notes
 * @returns {[Tone, string]} */
function heading(sorted, notes) {
  const tone = sorted.length ? (TONES[sorted[0].severity] ?? 'info') : 'good';
  const isHealthy = tone === 'good' || tone === 'info';
  if (isHealthy && notes.some(({ kind }) => kind === 'writes_lost')) return ['warn', 'Writes were lost to conflicts'];
  if (isHealthy && notes.some(({ kind }) => kind === 'slow_command')) return ['info', 'A slow command has delayed requests'];
  return [tone, { good: 'All health checks pass', bad: 'The cluster has a critical problem',
    warn: 'The cluster needs attention', info: 'The cluster is healthy', plain: '' }[tone]];
}

/** @param {Finding[]} found @param {Finding[]} notes @param {number} at the time of the check */
export function findings(found, notes, at) {
  const sorted = found.toSorted((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
  const [tone, title] = heading(sorted, notes);
  const all = [...sorted, ...notes];
  return h(`div.health.${tone}`,
    h('header', h('h2', title), h('p', `Checked at ${time(at)}`)),
    all.length > 0 && scroller('Findings', h('ul', all.map((finding) =>
      h('li',
        badge(TONES[finding.severity] ?? 'info', notes.includes(finding) ? 'note' : finding.severity),
        h('div', h('strong', sentence(finding.message)), h('p', sentence(safeAdvice(finding.action))), hosts(finding)),
        h('code.kind', finding.kind))))));
}
