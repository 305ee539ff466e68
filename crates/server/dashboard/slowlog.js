// The slow logs of all nodes, merged into one table.

import { byOutcome } from './api.js';
import { h } from './dom.js';
import { duration, time } from './format.js';
import { text } from './text.js';
import { missingNodes, state, table } from './widgets.js';

const MAX_ROWS = 50;

/** @param {(SlowLog | NodeError)[]} nodes */
export function slowLog(nodes) {
  const [logs, missing] = byOutcome(nodes);
  const rows = logs
    .flatMap(({ node, entries }) => entries.map((entry) => ({ node, ...entry })))
    .sort((a, b) => b.time_s - a.time_s)
    .slice(0, MAX_ROWS)
    .map((entry) => [
      time(entry.time_s * 1000),
      `Node ${entry.node}`,
      h('strong', duration(entry.duration_us / 1e6)),
      h('div.wide', text(entry.command.join(' '))),
      h('code', entry.client),
    ]);
  return [
    rows.length
      ? table('Slow commands', ['Time', 'Node', 'Duration', 'Command', 'Client'], rows)
      : state('No slow commands', ['Commands that exceed ', h('code', 'slowlog-log-slower-than'), ' appear here.']),
    missingNodes(missing),
  ];
}
