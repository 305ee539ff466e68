// A line chart with one line per consistency level. Its legend holds the same values as text.

import { h } from './dom.js';
import { duration, time } from './format.js';
import { LEVELS, levelName } from './widgets.js';

/** The next of 1, 2, 4, 6 or 10 times a power of ten. @param {number} value */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 6].find((step) => step * power >= value) ?? 10);
}

/**
 * @param {Chart} chart
 * @param {Sample[]} samples oldest first; at least one
 * @param {number | null} pointer the pointer's position from 0 to 1, if it is over a chart
 * @param {(pointer: number | null) => void} point
 */
export function lineChart({ title, measure, format, floor }, samples, pointer, point) {
  const latest = samples[samples.length - 1];
  const spanMs = Math.max(1, Math.ceil((latest.at - samples[0].at) / 60_000)) * 60_000;
  const top = roundUp(Math.max(floor, ...samples.flatMap((sample) => sample.values?.[measure] ?? []).map(Number)));
  const x = (/** @type {Sample} */ sample) => 100 - (100 * (latest.at - sample.at)) / spanMs;
  const distance = (/** @type {Sample} */ sample) => Math.abs(x(sample) - 100 * (pointer ?? 1));
  const shown = samples.reduce((best, sample) => (distance(sample) <= distance(best) ? sample : best));

  const lines = LEVELS.map((level, index) => {
    const points = samples.map((sample) => {
      const value = sample.values?.[measure][index] ?? null;
      return value !== null && `${x(sample).toFixed(2)} ${(100 - (100 * value) / top).toFixed(2)}`;
    });
    const steps = points.map((place, at) => (place ? `${points[at - 1] ? 'L' : 'M'}${place}` : ''));
    // A sample without neighbors has no line.
    const dots = points.map((place, at) => (place && !points[at - 1] && !points[at + 1] ? `M${place}h0` : ''));
    return h(`g.${level}`, h('path.series', { d: steps.join('') }), h('path.series.dots', { d: dots.join('') }));
  });

  /** @param {PointerEvent} event */
  function onpointermove({ currentTarget, clientX }) {
    const box = /** @type {Element} */ (currentTarget).getBoundingClientRect();
    point((clientX - box.left) / box.width);
  }
  const onpointerleave = () => point(null);
  return h('div.chart',
    h('h3', title),
    h('div.plot', { 'aria-hidden': 'true' },
      h('div.axis.y', h('span', format(top)), h('span', format(top / 2)), h('span', '0')),
      h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', onpointermove, onpointerleave },
        h('path.rule', { d: 'M0 0H100M0 50H100M0 100H100' }),
        lines.reverse(),
        pointer !== null && h('path.cursor', { d: `M${x(shown)} 0V100` })),
      h('div.axis.x',
        h('span', `${duration(spanMs / 1000)} ago`),
        h('span', pointer === null ? 'now' : time(shown.at)))),
    h('dl', LEVELS.map((level, index) => {
      const value = shown.values?.[measure][index] ?? null;
      return h('div', h('dt', levelName(level)), h('dd', value === null ? '–' : format(value)));
    })));
}
