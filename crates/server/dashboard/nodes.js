// The cluster's key figures and its table of nodes.

import { h } from './dom.js';
import { bytes, duration, integer } from './format.js';
import { members } from './status.js';
import { badge, table } from './widgets.js';

/** @param {Member} node */
function condition({ state, heard_ms_ago: silence, leaving, via, clock_ahead_ms: skew }) {
  const label = state === 'silent' && silence ? `silent for ${duration(Math.ceil(silence / 1000))}` : state;
  return [
    badge(state === 'up' ? 'good' : state === 'stopping' ? 'warn' : 'bad', label),
    via !== null && badge('warn', `via node ${via}`),
    leaving !== 'no' && badge('info', leaving === 'drains' ? 'draining' : leaving),
    skew !== null && badge('warn', 'wrong clock'),
  ];
}

/** @param {string} name @param {string} value @param {string} [rest] */
const figure = (name, value, rest) => h('div', h('dt', name), h('dd', value, rest && h('small', rest)));

/** @param {Status} status */
export function nodeTable(status) {
  const nodes = members();
  const { shards, memory_limit_bytes: limit } = status;
  const led = shards.filter((shard) => shard.leader !== null).length;
  const hasZones = nodes.some((node) => node.zone);
  const most = Math.max(1, ...nodes.map((node) => node.leads));
  return [
    h('dl.figures',
      figure('Nodes up', integer(nodes.filter((node) => node.state === 'up').length), ` of ${nodes.length}`),
      figure('Shards with a leader', integer(led), ` of ${integer(shards.length)}`),
      figure('Keys on this node', integer(status.keys)),
      figure('Data on this node', bytes(status.data_bytes), limit ? ` of ${bytes(limit)}` : '')),
    table('Nodes', ['Node', 'State', 'Address', ...(hasZones ? ['Zone'] : []), 'Replicas', 'Leads'],
      nodes.map((node) => [
        [h('strong', `Node ${node.id}`), node.id === status.node && h('small', ' this node')],
        condition(node),
        h('code', node.resp),
        ...(hasZones ? [node.zone ?? '–'] : []),
        integer(shards.filter((shard) => shard.replicas.includes(node.id)).length),
        [h('progress', { max: most, value: node.leads, 'aria-hidden': 'true' }), integer(node.leads)],
      ])),
  ];
}
