/**
 * The median of several rounds, the largest deviation from it in percent, and the range.
 *
 * @typedef {{ value: number, spread: number, min: number, max: number }} Median
 */

/** @param {number[]} values @returns {Median} */
export function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  const value = sorted[Math.floor(sorted.length / 2)];
  const [min, max] = [sorted[0], sorted.at(-1)];
  return { value, spread: Math.round((100 * Math.max(value - min, max - value)) / value), min, max };
}

/** Returns the lower quartile, the median and the upper quartile. @param {number[]} values */
export function quartiles(values) {
  const sorted = values.toSorted((a, b) => a - b);
  return [1, 2, 3].map((quarters) => sorted[Math.floor((quarters * sorted.length) / 4)]);
}

/** @param {number[][]} rounds the samples of each round @returns {{ p50?: Median, p99?: Median }} */
export function percentiles(rounds) {
  const sorted = rounds
    .filter(({ length }) => length > 0)
    .map((samples) => samples.toSorted((a, b) => a - b));
  if (sorted.length === 0) return {};
  const at = (percent) =>
    median(sorted.map((samples) => samples[Math.ceil((samples.length * percent) / 100) - 1]));
  return { p50: at(50), p99: at(99) };
}

/** Formats a number with two significant digits, or three from 100 upward. Further digits would be noise. */
export function formatNumber(number) {
  return Number(number.toPrecision(number >= 100 ? 3 : 2)).toLocaleString('en');
}

/** Returns whether a round deviates so much that the median alone would mislead. @param {Median} figure */
export const isNoisy = ({ spread }) => spread > 50;

/** Formats the median, or the range of the rounds if they are noisy. @param {Median} figure */
export function formatMedian(figure) {
  return isNoisy(figure)
    ? `${formatNumber(figure.min)} to ${formatNumber(figure.max)}`
    : formatNumber(figure.value);
}

/** Like `formatMedian`, but appends the spread to a median. @param {Median} figure */
export function formatWithSpread(figure, unit = '') {
  return `${formatMedian(figure)}${unit}${isNoisy(figure) ? '' : ` ± ${figure.spread} %`}`;
}
