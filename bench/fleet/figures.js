// Computes the figures of a fleet from its history. table.js explains them. NaN means "not applicable".
import { concurrencyOf, hasGroups, planOf, roundTripMsOf } from './shape.js';

/** How long an offered job may be overtaken: a worker has up to two jobs ahead per runner, and 250 ms to claim each. */
const offerMs = 500;

/** @param {import('./shape.js').Shape} shape @param {import('./fleet.js').History} history */
export function figuresOf(shape, history) {
  const { from, to } = history;
  const { perSecond, isBacklog } = planOf(shape);
  const starts = history.starts.filter(({ at }) => at >= from && at < to);
  // Beside arrivals, the jobs of throttled groups count only toward the costs.
  const measured = isBacklog ? starts : starts.filter(({ job }) => !job.limit);
  const waits = isBacklog ? [] : measured.map(({ at, job }) => at - job.dueAt).sort((a, b) => a - b);
  return {
    started: starts.length,
    idealPerSecond: shape.burst ? NaN : perSecond,
    perSecond: shape.burst ? NaN : (1_000 * measured.length) / (to - from),
    percentOfIdeal: 100 * fractionOfIdeal(shape, history, measured.length),
    p50Ms: waits[Math.floor(0.5 * waits.length)] ?? NaN,
    p99Ms: waits[Math.floor(0.99 * waits.length)] ?? NaN,
    roundTrips: isBacklog
      ? NaN
      : medianDelayMsOf(shape, history, measured) / ((shape.nearMs + shape.farMs) / 2),
    ...fairnessOf(shape, starts),
    leastPercent: 100 * leastShareOf(shape, history),
    faults: faultsOf(shape, history),
  };
}

/** Divides the increase of each counter by the number of started jobs. */
export function costsPerJob(before, after, started) {
  return Object.fromEntries(Object.keys(after).map((name) => [name, (after[name] - before[name]) / started]));
}

/** Measures from the time at which a job could have started. */
function medianDelayMsOf({ groupConcurrency }, history, measured) {
  const freeAtByGroup = new Map();
  const delayByStart = new Map();
  for (const start of history.starts) {
    const { dueAt, retryAt = dueAt, queue, options } = start.job;
    const group = `${queue} ${options?.group}`;
    delayByStart.set(start, start.at - Math.max(retryAt, freeAtByGroup.get(group) ?? 0));
    if (options?.group && groupConcurrency === 1) freeAtByGroup.set(group, start.at + start.ms);
  }
  const delays = measured.map((start) => delayByStart.get(start)).sort((a, b) => a - b);
  return delays[Math.floor(0.5 * delays.length)] ?? NaN;
}

/** Compares with the arrivals and durations that were actually drawn, which removes their sampling noise. */
function fractionOfIdeal(shape, { jobs, starts, from, to }, started) {
  const { slots, limit, perSecond } = planOf(shape);
  if (shape.burst) return started / shape.burst;
  if (shape.load) return started / jobs.filter(({ dueAt }) => dueAt >= from && dueAt < to).length;
  if (shape.rate || shape.throttled) return (1_000 * started) / (to - from) / perSecond;
  return busyMsOf(starts, { from, to }) / ((limit ?? slots) * (to - from));
}

function busyMsOf(starts, { from, to }) {
  return sum(starts.map(({ at, ms }) => Math.max(0, Math.min(to, at + ms) - Math.max(from, at))));
}

/** A worker's share of the fleet's handler time is in proportion to its concurrency. */
function leastShareOf(shape, history) {
  const busyMsPerSlot = Array.from({ length: shape.workers }, (_, index) => {
    const own = history.starts.filter(({ worker }) => worker === index);
    return busyMsOf(own, history) / (concurrencyOf(shape, index) * shape.queues);
  });
  return Math.min(...busyMsPerSlot) / (busyMsOf(history.starts, history) / planOf(shape).slots);
}

function fairnessOf(shape, starts) {
  const nearestFirst = Array.from({ length: shape.workers }, (_, index) => index)
    .sort((a, b) => roundTripMsOf(shape, a) - roundTripMsOf(shape, b))
    .map((index) => starts.filter(({ worker }) => worker === index).length);
  const fifth = Math.ceil(shape.workers / 5);
  const percentOf = (counts) => (100 * sum(counts) * shape.workers) / (fifth * starts.length);
  return {
    nearPercent: percentOf(nearestFirst.slice(0, fifth)),
    farPercent: percentOf(nearestFirst.slice(-fifth)),
    unused: nearestFirst.filter((count) => count === 0).length,
  };
}

function faultsOf(shape, { starts, errors }) {
  // The jobs of a worker whose lease expires start again, and out of order.
  if (shape.crashed || shape.stalled) return errors;
  const repeats = starts.length - new Set(starts.map(({ job }) => job)).size;
  const overtakes = hasGroups(shape) || shape.delayMs ? 0 : overtakesIn(starts, shape);
  return errors + repeats + overtakes + excessStartsIn(shape, starts);
}

/** Counts the starts that a group's limit forbids. A rate counts claims, which reach a worker within a round trip. */
function excessStartsIn(shape, starts) {
  const { max, perMs } = planOf(shape).throttle ?? {};
  const timesByGroup = new Map();
  return starts.filter(({ at, job: { limit, options } }) => {
    if (limit !== 'throttled') return limit === 'paused';
    const earlier = timesByGroup.get(options.group) ?? [];
    timesByGroup.set(options.group, [...earlier, at].slice(-max));
    return earlier.length === max && at - earlier[0] < perMs - shape.farMs;
  }).length;
}

/**
 * Counts the jobs that were claimed before a job whose enqueue had resolved before theirs started. In queue format 2,
 * the order holds for offers, so only a job that started much earlier counts.
 */
function overtakesIn(starts, { farMs }) {
  const hasOffers = globalThis[Symbol.for('conclave.queueFormat')] === 2;
  const latestFirst = starts
    .filter(({ job, token }) => token && job.precedes)
    .sort((a, b) => (hasOffers ? b.at - a.at : Number(b.token - a.token) || b.job.value - a.job.value));
  const isLater = (a, b) => (hasOffers ? a.at > b.at + offerMs + 4 * farMs : a !== b);
  const laneOf = ({ job }) => `${job.queue} ${job.options.priority}`;
  /** By lane, the first job that had to wait for one of the later claims. */
  const firstBlocked = new Map();
  let count = 0;
  let next = 0;
  for (const start of latestFirst) {
    for (; isLater(latestFirst[next], start); next++) {
      const lane = laneOf(latestFirst[next]);
      firstBlocked.set(lane, Math.min(firstBlocked.get(lane) ?? Infinity, latestFirst[next].job.precedes));
    }
    if (firstBlocked.get(laneOf(start)) <= start.job.value) count++;
  }
  return count;
}

function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}
