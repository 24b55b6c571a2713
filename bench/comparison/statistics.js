/**
 * The median of several rounds, and the largest deviation from it in percent.
 *
 * @typedef {{ value: number, spread: number }} Median
 */

/** @param {number[]} values @returns {Median} */
export function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  const value = sorted[Math.floor(sorted.length / 2)];
  return { value, spread: Math.round((100 * Math.max(value - sorted[0], sorted.at(-1) - value)) / value) };
}

/** Returns the lower quartile, the median and the upper quartile. @param {number[]} values */
export function quartiles(values) {
  const sorted = values.toSorted((a, b) => a - b);
  return [1, 2, 3].map((quarters) => sorted[Math.floor((quarters * sorted.length) / 4)]);
}

/** @param {number[]} samples @returns {{ p50?: number, p99?: number }} */
export function percentiles(samples) {
  const sorted = samples.toSorted((a, b) => a - b);
  const at = (percent) => sorted[Math.ceil((sorted.length * percent) / 100) - 1];
  return { p50: at(50), p99: at(99) };
}

/** Formats a number with two significant digits, or three from 100 upward. Further digits would be noise. */
export function formatNumber(number) {
  return Number(number.toPrecision(number >= 100 ? 3 : 2)).toLocaleString('en');
}
