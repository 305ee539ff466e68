// The injected faults, as the Cluster view reports them. Without this, a node behind an injected cut
// would look lost.

import { asFailure, request } from './api.js';
import { byId, h, render } from './dom.js';
import { mayUse } from './identity.js';
import { status, statusPoll } from './status.js';
import { button, sentence } from './widgets.js';

/** The links that the banner names. */
const MAX_NAMED_LINKS = 10;
let problem = '';

/** @param {'cut' | 'isolate' | 'heal'} fault @param {number[]} nodes */
export async function inject(fault, ...nodes) {
  await request('admin/faults', 'POST', { fault, nodes }).finally(() => statusPoll.refresh());
}

/** Replaces a last sentence that gives a node up, which may only be behind an injected cut. @param {string} advice */
export const safeAdvice = (advice) => (status?.faults.cuts.length
  ? advice.replace(/(^|\. )(?:(?!\. ).)*quartet (?:remove|recover).*/, '$1Heal the injected faults first, with `quartet fault heal`')
  : advice);

async function heal() {
  problem = await inject('heal').then(() => '', (error) => asFailure(error).message);
}

/** @param {Status} latest */
export function showFaults({ faults: { cuts, delays } }) {
  const links = [
    ...new Set(cuts.map(({ from, to }) => `${Math.min(from, to)}–${Math.max(from, to)} cut`)),
    ...delays.map(({ nodes, ms }) => `${nodes.join('–')} delayed by ${ms} ms`),
  ];
  const more = links.length > MAX_NAMED_LINKS ? `, and ${links.length - MAX_NAMED_LINKS} more` : '';
  if (links.length === 0) problem = '';
  byId('faults').hidden = links.length === 0;
  render(byId('faults'), links.length > 0 && [
    h('p', h('strong', `Faults are injected: ${links.slice(0, MAX_NAMED_LINKS).join(', ')}${more}. `),
      'They can make working nodes look silent or slow, and stay until they are healed. ', sentence(problem)),
    mayUse('faults') && button('Heal all', heal),
  ]);
}
