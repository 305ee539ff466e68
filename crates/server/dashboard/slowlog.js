// The slow logs of all nodes, merged into one table of slow commands and one of long waits.

import { byOutcome } from './api.js';
import { fromText } from './bytes.js';
import { field, h } from './dom.js';
import { duration, integer, time } from './format.js';
import { commandLine } from './quoting.js';
import { badge, missingNodes, state, table } from './widgets.js';

/** Each node returns this many, so a longer table would have gaps. */
const MAX_ROWS = 20;

/** @type {Record<string, string>} */
const CAUSES = {
  worker: 'a busy worker',
  connection: 'earlier requests',
  session: 'its session',
  lock: 'a lock',
  quorum: 'leader and quorum',
  replica: 'a replica',
};

export const slowLogOrder = field('slowlog-order');
const isByDuration = () => slowLogOrder.value === 'slowest';

export const slowLogPath = () => `admin/slowlog?slowest=${isByDuration()}`;

/** @param {SlowEntry} a @param {SlowEntry} b */
const compare = (a, b) => (isByDuration() ? b.duration_us - a.duration_us : b.time_s - a.time_s);

/** The first entries of all nodes. @param {SlowLog[]} logs @param {'entries' | 'waits'} kind */
const rows = (logs, kind) => logs
  .flatMap((log) => (log[kind] ?? []).map((entry) => ({ node: log.node, ...entry })))
  .sort(compare)
  .slice(0, MAX_ROWS)
  .map((entry) => [
    time(entry.time_s * 1000),
    `Node ${entry.node}`,
    h('strong', duration(entry.duration_us / 1e6)),
    ...(entry.cause ? [badge('plain', CAUSES[entry.cause] ?? entry.cause)] : []),
    h('div.wide', commandLine(entry.command.map(fromText))),
    h('code', entry.client),
  ]);

/** @param {number} shown @param {(number | undefined)[]} counts a node of an earlier version has none */
function extent(shown, counts) {
  const total = counts.reduce((/** @type {number} */ sum, count) => sum + (count ?? NaN), 0);
  const which = `The ${shown} ${slowLogOrder.value}`;
  if (Number.isNaN(total)) return h('p.note', `${which} among the ${MAX_ROWS} newest entries of each node.`);
  return h('p.note', total > shown && `${which} of ${integer(total)} entries. `,
    'Each node keeps only its newest ', h('code', 'slowlog-max-len'), ' entries.');
}

/** @param {(SlowLog | NodeError)[]} nodes */
export function slowLog(nodes) {
  const [logs, missing] = byOutcome(nodes);
  const [slow, waits] = [rows(logs, 'entries'), rows(logs, 'waits')];
  return [
    slow.length
      ? [table('Slow commands', ['Time', 'Node', 'Ran for', 'Command', 'Client'], slow),
        extent(slow.length, logs.map((log) => log.entry_count))]
      : state('No slow commands', ['Commands that run for longer than ', h('code', 'slowlog-log-slower-than'), ' appear here.']),
    waits.length > 0 && [
      h('h3', 'Requests that waited'),
      table('Requests that waited', ['Time', 'Node', 'Waited', 'For', 'Command', 'Client'], waits),
      extent(waits.length, logs.map((log) => log.wait_count))],
    missingNodes(missing),
  ];
}
