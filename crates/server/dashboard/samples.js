// Turns two readings of the nodes' counters into the rates and latencies between them.

import { LEVELS } from './widgets.js';

/** How often a node adds to its history. */
const HISTORY_INTERVAL_MS = 5000;

/**
 * Estimates a quantile as Prometheus does, by interpolating within its bucket.
 * @param {number} share @param {number[]} buckets @param {number[]} bounds
 */
function quantile(share, buckets, bounds) {
  let rank = share * buckets.reduce((sum, size) => sum + size, 0);
  if (rank === 0) return null;
  for (const [index, upper] of bounds.entries()) {
    const lower = bounds[index - 1] ?? 0;
    if (rank <= buckets[index]) return lower + ((upper - lower) * rank) / buckets[index];
    rank -= buckets[index];
  }
  return bounds[bounds.length - 1];
}

/**
 * Returns one value per level for each chart, or null if no node is in both readings. A node that
 * restarted between them is left out.
 * @param {Counters[]} earlier @param {Counters[]} later @param {number[]} bounds
 * @returns {Measures | null}
 */
export function measure(earlier, later, bounds) {
  const spans = later.flatMap((now) => {
    const then = earlier.find(({ node }) => node === now.node);
    const continues = then && now.time_ms > then.time_ms &&
      LEVELS.every((level) => now.levels[level].requests >= then.levels[level].requests);
    return continues ? [{ then, now, seconds: (now.time_ms - then.time_ms) / 1000 }] : [];
  });
  if (spans.length === 0) return null;
  /** @param {(counters: Counters) => number} read @param {boolean} [perSecond] */
  const increase = (read, perSecond) => spans.reduce((sum, { then, now, seconds }) =>
    sum + Math.max(0, read(now) - read(then)) / (perSecond ? seconds : 1), 0);
  const histograms = LEVELS.map((level) =>
    [...bounds, Infinity].map((_, index) => increase((node) => node.levels[level].buckets[index])));
  const codes = new Set(spans.flatMap(({ now }) => Object.keys(now.errors)));
  return {
    nodes: spans.map(({ now }) => now.node),
    requests: LEVELS.map((level) => increase((node) => node.levels[level].requests, true)),
    failures: LEVELS.map((level) => increase((node) => node.levels[level].failures, true)),
    p50: histograms.map((buckets) => quantile(0.5, buckets, bounds)),
    p99: histograms.map((buckets) => quantile(0.99, buckets, bounds)),
    errors: [...codes].map((code) => [code, increase((node) => node.errors[code] ?? 0)]),
  };
}

/**
 * The samples in the nodes' histories, oldest first, and one for the present. Each node has a
 * reading for each interval of its own clock, so they are matched by their age.
 * @param {Counters[]} nodes @param {number[]} bounds @param {number} now
 * @returns {Sample[]}
 */
export function pastSamples(nodes, bounds, now) {
  const interval = (/** @type {Counters} */ reading) => Math.floor(reading.time_ms / HISTORY_INTERVAL_MS);
  /** @type {Map<number, { at: number, readings: Counters[] }>} */
  const byAge = new Map([[-1, { at: now, readings: nodes }]]);
  for (const present of nodes) {
    for (const reading of present.history ?? []) {
      const age = interval(present) - interval(reading);
      const known = byAge.get(age) ?? { at: now - (present.time_ms - reading.time_ms), readings: [] };
      byAge.set(age, { ...known, readings: [...known.readings, { ...reading, node: present.node }] });
    }
  }
  const rounds = [...byAge].sort(([a], [b]) => b - a).map(([, round]) => round);
  return rounds.slice(1).map(({ at, readings }, index) => ({ at, values: measure(rounds[index].readings, readings, bounds) }));
}
