// Formats numbers, sizes and times.

const digits = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/** @param {number} value */
export const integer = (value) => value.toLocaleString('en');

/** @param {number} value @param {string} noun */
export const count = (value, noun) => `${integer(value)} ${noun}${value === 1 ? '' : 's'}`;

/** @param {number} value */
export const rate = (value) => `${compact.format(Math.round(value * 10) / 10)}/s`;

/** @param {number} value */
export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${digits.format(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @type {[number, string][]} */
const UNITS = [[86400, 'd'], [3600, 'h'], [60, 'min'], [1, 's'], [1e-3, 'ms']];

/** @param {number} seconds */
export function duration(seconds) {
  const [size, unit] = UNITS.find(([size]) => seconds >= size) ?? [1e-6, 'µs'];
  return `${digits.format(seconds / size)} ${unit}`;
}

/** A span of time: `90 s`, `2 min 5 s`, `83 min`, `3 h`, `2 d 5 h`. @param {number} seconds */
export function age(seconds) {
  const index = UNITS.findIndex(([size]) => size > 1 && seconds >= 2 * size);
  if (index < 0) return `${Math.floor(seconds)} s`;
  const [[size, unit], [smaller, smallerUnit]] = UNITS.slice(index);
  if (seconds >= 10 * size) return `${integer(Math.round(seconds / size))} ${unit}`;
  const rounded = Math.round(seconds / smaller) * smaller;
  const rest = (rounded % size) / smaller;
  return `${Math.floor(rounded / size)} ${unit}${rest ? ` ${rest} ${smallerUnit}` : ''}`;
}

/** The local time, with the date unless it is today. @param {number} ms */
export function time(ms) {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return `${ms} ms`;
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? date.toLocaleTimeString() : date.toLocaleString();
}
