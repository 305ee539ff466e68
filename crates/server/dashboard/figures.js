// The cluster's key figures. A dash stands for a figure that no node has reported.

import { h } from './dom.js';
import { age, integer } from './format.js';
import { members } from './status.js';

/** @param {string} name @param {Child} value @param {string} [rest] @param {string} [title] */
const figure = (name, value, rest, title) =>
  h('div', { title }, h('dt', name), h('dd', value, rest && h('small', ` ${rest}`)));

/** A node remembers a backup only until it restarts. @param {Resources[]} resources */
function backup(resources) {
  const processes = resources.flatMap(({ process }) => process ?? []);
  const ages = processes.flatMap((process) => process.backup_age_s ?? []);
  const name = processes.some((it) => 'restorable_age_s' in it) ? 'Restorable to' : 'Last backup';
  if (ages.length) return figure(name, age(Math.min(...ages)), 'ago');
  if (!processes.length) return figure(name, '–');
  const uptime = age(Math.max(...processes.map((process) => process.uptime_s)));
  return figure(name, 'None', `in ${uptime}`, 'Nodes know only the backups since their start');
}

/** The certificate that expires first. @param {Resources[]} resources */
function certificate(resources) {
  const [first] = resources
    .flatMap(({ node, certificates }) => certificates?.map((found) => ({ node, ...found })) ?? [])
    .sort((a, b) => a.expires_at - b.expires_at);
  if (!first) return figure('Certificate', resources.some(({ certificates }) => certificates) ? 'No TLS' : '–');
  const { node, option, expires_at: at, expires_in_s: left } = first;
  const title = `--${option} of node ${node} is valid until ${new Date(at * 1000).toLocaleString()}`;
  return left > 0
    ? figure('Certificate expires in', age(left), `node ${node}`, title)
    : figure('Certificate', h('span.bad', 'Expired'), `node ${node}`, title);
}

/** @param {Status} status @param {Resources[]} resources */
export function figures({ shards, keys }, resources) {
  const nodes = members();
  const led = shards.filter((shard) => shard.leader !== null).length;
  return h('dl.figures',
    figure('Nodes up', integer(nodes.filter((node) => node.state === 'up').length), `of ${nodes.length}`),
    figure('Shards with a leader', integer(led), `of ${integer(shards.length)}`),
    figure('Keys on this node', integer(keys)),
    backup(resources),
    certificate(resources));
}
