// The busiest keys of the cluster, from `HOTKEYS`.

import { asFailure } from './api.js';
import { run } from './commands.js';
import { bytes, duration } from './format.js';
import { mayViewCluster } from './identity.js';
import { Poll } from './poll.js';
import { shown } from './text.js';
import { Panel, button, state, table } from './widgets.js';

const START = 'START METRICS 2 CPU NET COUNT 10 DURATION 60';
const panel = new Panel('hot-keys');

/** @param {any[]} flat @returns {[Bytes, any][]} */
const pairs = (flat) => flat.flatMap((name, index) => (index % 2 ? [] : [[atob(name), flat[index + 1]]]));

/** @param {string} label @param {string} subcommand */
const control = (label, subcommand) => button(label, () => run(['HOTKEYS', ...subcommand.split(' ')])
  .then(() => hotKeysPoll.start(), (error) => panel.fail(asFailure(error))));

/** @param {string} unit @param {any[] | undefined} keys @param {(sum: number) => string} format */
const ranking = (unit, keys, format) => keys?.length
  ? table(`Keys by ${unit.toLowerCase()}`, ['Key', unit], pairs(keys).map(([key, sum]) => [shown(key), format(sum)]))
  : null;

/** @param {any[][] | null} report */
function show(report) {
  const fields = Object.fromEntries(pairs(report?.[0] ?? []));
  const rankings = [
    ranking('Time', fields['by-cpu-time-us'], (sum) => duration(sum / 1e6)),
    ranking('Traffic', fields['by-net-bytes'], bytes),
  ];
  if (!fields['tracking-active']) hotKeysPoll.stop();
  panel.show(
    fields['tracking-active'] ? control('Stop tracking', 'STOP') : control('Track for a minute', START),
    rankings.some(Boolean) ? rankings : state(report ? 'No key was accessed' : 'Tracking is off'),
  );
}

export const hotKeysPoll = new Poll(() => run(['HOTKEYS', 'GET']), ({ json }) => show(json.result), panel, () => 2000);

/** A user who is not an operator would only add a denial to the ACL log. */
export const openHotKeys = () => (mayViewCluster() ? hotKeysPoll.start() : show(null));
