// The table of nodes. A dash stands for a figure that a node has not reported.

import { isIsolated } from './diagram.js';
import { h } from './dom.js';
import { bytes, duration, integer } from './format.js';
import { addressOf, members } from './status.js';
import { badge, table } from './widgets.js';

/** @param {Member} node */
function condition({ state, heard_ms_ago: silence, leaving, via, slow, slowness, clock_ahead_ms: skew }) {
  const label = state === 'silent' && silence ? `silent for ${duration(Math.ceil(silence / 1000))}` : state;
  return [
    badge(state === 'up' ? 'good' : state === 'stopping' ? 'warn' : 'bad', label),
    via !== null && badge('warn', `via node ${via}`),
    slow && badge('warn', slowness ? `slow: ${slowness.cause}` : 'slow'),
    leaving !== 'no' && badge('info', leaving === 'drains' ? 'draining' : leaving),
    skew !== null && badge('warn', 'wrong clock'),
  ];
}

/** @param {NonNullable<Resources['process']>} process */
function clients({ clients: open, connections }) {
  const limit = connections?.limit ?? Infinity;
  return [integer(open), open >= 0.9 * limit && h('div', badge(open >= limit ? 'bad' : 'warn', `limit ${integer(limit)}`))];
}

/** @param {Member} node */
const fsync = ({ fsync_us: us }) =>
  typeof us === 'number' && h('small.below', `fsync ${us < 10_000 ? (us / 1000).toFixed(1) : integer(Math.round(us / 1000))} ms`);

/**
 * @param {Member} node @param {Resources | undefined} own
 * @returns {Child[]} the cells for memory, process size, disk and clients
 */
function usage(node, own) {
  if (!own) return ['–', '–', '–', '–'];
  const { process, data_bytes: data, memory_limit_bytes: limit, disk, disk_free_bytes: free } = own;
  return [
    [bytes(data), limit ? h('small.below', `of ${bytes(limit)}`) : null],
    process?.resident_bytes ? bytes(process.resident_bytes) : '–',
    [free === null ? '–' : bytes(free), fsync(node),
      disk && disk !== 'ok' && h('div', badge(disk === 'out' ? 'bad' : 'warn', disk === 'out' ? 'full' : disk))],
    process ? clients(process) : '–',
  ];
}

/** Where a node is. The round trip is from the node that serves the page. @param {Member} node */
const place = ({ region, may_vote: mayVote, zone, round_trip: roundTrip }) => [
  region && `region ${region}`,
  mayVote === false && 'non-voting',
  zone && `zone ${zone}`,
  region && roundTrip && `${integer(Math.round(roundTrip.min_us / 1000))} ms away`,
];

/** @param {Status} status @param {Resources[]} resources */
export function nodeTable(status, resources) {
  const nodes = members();
  // Two builds can have the same version number.
  const isMixed = new Set(nodes.flatMap((node) => node.newest_protocol ?? [])).size > 1;
  return table('Nodes', ['Node', 'State', 'Version', 'Memory', 'Process', 'Disk free', 'Clients', 'Replicas', 'Leads'],
    nodes.map((node) => {
      const own = resources.find((found) => found.node === node.id);
      return [
        [h('strong', `Node ${node.id} `),
          h('small', [node.id === status.node && 'this node', ...place(node)].filter(Boolean).join(', ')),
          // A long host name wraps at its dots.
          h('code.below', addressOf(node).split(/(?<=\.)/).map((part) => h('span', part)))],
        [condition(node),
          isIsolated(status, node.id) && badge('warn', 'isolated by a fault'),
          node.id === status.node && status.undecided > 0 && badge('warn', `${integer(status.undecided)} unresolved`)],
        own ? [own.version, isMixed && h('small.below', `protocol ${node.newest_protocol ?? '–'}`)] : '–',
        ...usage(node, own),
        integer(status.shards.filter((shard) => shard.replicas.includes(node.id)).length),
        integer(node.leads),
      ];
    }));
}
