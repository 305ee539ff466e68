// The Activity panel. It starts from the history of the nodes, and adds a sample with each poll.

import { byOutcome } from './api.js';
import { lineChart } from './chart.js';
import { h } from './dom.js';
import { duration, integer, rate, time } from './format.js';
import { measure, pastSamples } from './samples.js';
import { badge, missingNodes } from './widgets.js';

const HISTORY_MS = 5 * 60_000;
/** @type {Chart[]} */
const CHARTS = [
  { title: 'Throughput', measure: 'requests', format: rate, floor: 10 },
  { title: 'Latency, p50', measure: 'p50', format: duration, floor: 1e-4 },
  { title: 'Latency, p99', measure: 'p99', format: duration, floor: 1e-4 },
  { title: 'Errors', measure: 'failures', format: rate, floor: 1 },
];

/** @type {Sample[]} */
let samples = [];
/** @type {Counters[]} */
let previous = [];
/** @type {number | null} */
let pointer = null;

function errorTotals() {
  /** @type {Map<string, number>} */
  const totals = new Map();
  for (const [code, added] of samples.flatMap((sample) => sample.values?.errors ?? [])) {
    if (added > 0) totals.set(code, (totals.get(code) ?? 0) + added);
  }
  return totals.size > 0 && h('p.note', `Errors since ${time(samples[0].at)}: `,
    [...totals].map(([code, total]) => badge('bad', `${code.toUpperCase()} ${integer(total)}`)));
}

/**
 * Names the nodes that answer now, but are missing from earlier samples. The histories of the nodes
 * can begin one interval apart, so the first sample does not count.
 * @param {Counters[]} counters
 */
function gaps(counters) {
  return counters.map(({ node }) => {
    const last = samples.slice(1).findLast(({ values }) => values && !values.nodes.includes(node));
    return last && h('p.note', badge('warn', 'Incomplete'),
      `Until ${time(last.at)}, the charts lack requests and errors of node ${node}, which was restarted, added or unreachable.`);
  });
}

/** Whether polling has not begun, or has paused. @param {number} intervalMs */
const hasGap = (intervalMs) => Date.now() - (samples.at(-1)?.at ?? 0) > 2 * intervalMs + 5000;

/** @param {number} intervalMs */
export const activityPath = (intervalMs) => (hasGap(intervalMs) ? 'admin/activity?history=true' : 'admin/activity');

/** @param {import('./widgets.js').Panel} panel @param {Activity} activity @param {number} intervalMs */
export function showActivity(panel, activity, intervalMs) {
  const [counters, missing] = byOutcome(activity.nodes);
  const at = Date.now();
  if (counters.some(({ history }) => history?.length)) {
    samples = pastSamples(counters, activity.bounds_s, at);
  } else {
    // A pause in polling is drawn as a gap, not as a long average.
    samples.push({ at, values: hasGap(intervalMs) ? null : measure(previous, counters, activity.bounds_s) });
  }
  samples = samples.filter((sample) => at - sample.at <= HISTORY_MS);
  previous = counters;

  /** @param {number | null} position */
  function draw(position) {
    pointer = position;
    const isIdle = samples.length > 1 && !samples.some((sample) => sample.values?.requests.some(Boolean));
    panel.show(
      h('div.charts', CHARTS.map((chart) => lineChart(chart, samples, pointer, draw))),
      isIdle && h('p.note', `No requests since ${time(samples[0].at)}.`),
      errorTotals(),
      gaps(counters),
      missingNodes(missing));
  }
  draw(pointer);
}
