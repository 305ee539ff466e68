// The slow logs of all nodes, merged into one table of slow commands and one of long waits.

import { byOutcome } from './api.js';
import { h } from './dom.js';
import { duration, time } from './format.js';
import { text } from './text.js';
import { badge, missingNodes, state, table } from './widgets.js';

const MAX_ROWS = 50;
const MAX_WAITS = 10;

/** @type {Record<string, string>} */
const CAUSES = {
  worker: 'a busy worker',
  connection: 'earlier requests',
  session: 'its session',
  lock: 'a lock',
  quorum: 'leader and quorum',
  replica: 'a replica',
};

/** The newest entries of all nodes. @param {SlowLog[]} logs @param {'entries' | 'waits'} kind @param {number} count */
const rows = (logs, kind, count) => logs
  .flatMap((log) => (log[kind] ?? []).map((entry) => ({ node: log.node, ...entry })))
  .sort((a, b) => b.time_s - a.time_s || b.duration_us - a.duration_us)
  .slice(0, count)
  .map((entry) => [
    time(entry.time_s * 1000),
    `Node ${entry.node}`,
    h('strong', duration(entry.duration_us / 1e6)),
    ...(entry.cause ? [badge('plain', CAUSES[entry.cause] ?? entry.cause)] : []),
    h('div.wide', text(entry.command.join(' '))),
    h('code', entry.client),
  ]);

/** @param {(SlowLog | NodeError)[]} nodes */
export function slowLog(nodes) {
  const [logs, missing] = byOutcome(nodes);
  const [slow, waits] = [rows(logs, 'entries', MAX_ROWS), rows(logs, 'waits', MAX_WAITS)];
  return [
    slow.length
      ? table('Slow commands', ['Time', 'Node', 'Ran for', 'Command', 'Client'], slow)
      : state('No slow commands', ['Commands that run for longer than ', h('code', 'slowlog-log-slower-than'), ' appear here.']),
    waits.length > 0 && [
      h('h3', 'Requests that waited'),
      table('Requests that waited', ['Time', 'Node', 'Waited', 'For', 'Command', 'Client'], waits)],
    missingNodes(missing),
  ];
}
