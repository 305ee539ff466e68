// The busiest keys of the cluster, from `HOTKEYS`. All operators share one tracking.

import { asFailure } from '../api.js';
import { run } from '../commands.js';
import { h } from '../dom.js';
import { age, bytes, duration, time } from '../format.js';
import { mayUse } from '../identity.js';
import { Poll } from '../poll.js';
import { members } from '../status.js';
import { shown } from '../text.js';
import { Panel, button, failureState, missingNodes, state, table } from '../widgets.js';

const START = 'START METRICS 2 CPU NET COUNT 10 DURATION 60';
const TRACKING_POLL_MS = 2000;
const IDLE_POLL_MS = 5000;

const panel = new Panel('hot-keys');
let isTracking = false;
/** Why the last button had no effect, until the tracking starts or stops. @type {Failure | null} */
let failure = null;

/** @param {any[]} flat @returns {[Bytes, any][]} */
const pairs = (flat) => flat.flatMap((name, index) => (index % 2 ? [] : [[atob(name), flat[index + 1]]]));

/** @param {string} label @param {string} subcommand */
const control = (label, subcommand) => button(label, async () => {
  failure = await run(['HOTKEYS', ...subcommand.split(' ')]).then(() => null, asFailure);
  hotKeysPoll.refresh();
});

/** @param {Record<string, any>} fields @param {string} name @param {string} unit @param {(sum: number) => string} format */
const ranking = (fields, name, unit, format) => fields[name]?.length > 0 &&
  table(`Keys by ${unit.toLowerCase()}`, ['Key', 'DB', unit],
    pairs(fields[name]).map(([key, sum], index) => [shown(key), fields[`${name}-databases`]?.[index] ?? 0, format(sum)]));

/** @param {any[][] | null} report */
function show(report) {
  const fields = Object.fromEntries(pairs(report?.[0] ?? []));
  const rankings = [
    ranking(fields, 'by-cpu-time-us', 'Time', (sum) => duration(sum / 1e6)),
    ranking(fields, 'by-net-bytes', 'Traffic', bytes),
  ];
  if (isTracking !== Boolean(fields['tracking-active'])) failure = null;
  isTracking = Boolean(fields['tracking-active']);
  const silent = members().filter((node) => !['up', 'stopping'].includes(node.state));
  panel.show(
    mayUse('tracking') && (isTracking ? control('Stop tracking', 'STOP') : control('Track for a minute', START)),
    failure && failureState(failure),
    rankings.some(Boolean) ? rankings : state(report ? 'No key was accessed' : 'Tracking is off'),
    report && h('p.note',
      `Only the busiest keys, in the ${age(fields['collection-duration-ms'] / 1000)} from ${time(fields['collection-start-time-unix-ms'])}.`),
    report && missingNodes(silent.map(({ id }) => ({ node: id, error: 'it does not respond' }))));
}

export const hotKeysPoll = new Poll(() => run(['HOTKEYS', 'GET']), ({ json }) => show(json.result), panel,
  () => (isTracking ? TRACKING_POLL_MS : IDLE_POLL_MS));

export function openHotKeys() {
  if (mayUse('hotKeys')) return hotKeysPoll.start();
  hotKeysPoll.stop();
  return panel.show(state('This user may not see hot keys'));
}
