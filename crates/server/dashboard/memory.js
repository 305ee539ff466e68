// The Memory panel: what each node uses the memory for that its limit counts.

import { h } from './dom.js';
import { bytes } from './format.js';
import { badge, state, table } from './widgets.js';

/** As in the health checks. */
const LOW_SHARE = 0.9;

/** @param {[string, number][]} parts @returns {Child} those that are not empty, the largest first */
function list(parts) {
  const used = parts.filter(([, size]) => size > 0).sort((a, b) => b[1] - a[1]);
  return used.length ? used.map(([name, size]) => h('div', bytes(size), h('small', ` ${name}`))) : '–';
}

/** @param {Resources} node */
function usage({ data_bytes: used, memory_limit_bytes: limit }) {
  if (!limit) return [h('strong', bytes(used)), h('small.below', 'no limit')];
  const tone = used >= limit ? 'bad' : used >= limit * LOW_SHARE ? 'warn' : 'plain';
  return [h('strong', `${bytes(used)} `), badge(tone, `${Math.floor((100 * used) / limit)}%`), h('small.below', `of ${bytes(limit)}`)];
}

/** @param {Resources[]} resources */
export function memoryTable(resources) {
  if (resources.length === 0) return state('No node has reported its memory');
  return table('Memory by use', ['Node', 'Used', 'Data', 'Scripts', 'Unresolved writes', 'Histories', 'Rest', 'Largest shards'],
    resources.map((node) => {
      const parts = node.memory;
      return [
        `Node ${node.node}`,
        usage(node),
        list(parts?.databases.map((size, number) => [`database ${number}`, size]) ?? []),
        ...[parts?.scripts, parts?.unresolved_writes, parts?.histories, parts && parts.request_ids + parts.other]
          .map((size) => (size ? bytes(size) : '–')),
        list(node.largest_shards.map(({ shard, data_bytes: size }) => [`shard ${shard}`, size])),
      ];
    }));
}
