// A shape describes one fleet and its load.

/** @typedef {typeof defaults} Shape */
export const defaults = {
  kind: 'queue', // Or mutex, semaphore, limiter, counter or debounce.
  workers: 50, // The number of processes.
  concurrency: 1, // Per process and queue.
  large: 0, // This many of the workers, which start last,
  largeConcurrency: 50, // have this concurrency instead.
  joining: 0, // This many of the workers start halfway through the warm-up, when the others are busy.
  batch: 0, // The workers use `workBatches` with this size. Their concurrency still counts jobs.
  handlerMs: 200, // The mean of an exponential distribution.
  nearMs: 1, // The round trips of the processes are spread evenly from nearMs to farMs.
  farMs: 10,
  etcdMs: 0, // The simulated etcd serves requests sequentially, and needs this long for each and for every 7 kB.
  maxTxnOps: 128, // The `--max-txn-ops` of the simulated etcd.
  load: 0, // Random arrivals, as a fraction of the capacity. 0 is a backlog that never runs out, or only `throttled`.
  burst: 0, // Replaces the backlog with this many jobs, which arrive together at idle workers.
  producers: 10,
  queues: 1,
  locks: 1, // The processes are spread over this many mutexes.
  valueBytes: 0, // Pads the JSON of each job to this size,
  nameBytes: 0, // and the name of each queue.
  resultBytes: 0, // Each handler returns a string of this length. With 0, no result is retained.
  failures: 0, // The first attempts of each job fail, with a full stack trace. Not for batches.
  groups: 0, // Per slot.
  tenants: 0, // Replaces `groups` with this many groups in total.
  throttled: 0, // Further groups, each with a stored rate and a backlog,
  paused: 0, // and further groups that are paused, each with a backlog
  heldJobs: 1_000, // of this many jobs.
  throttledLoad: 0.1, // The rates of all throttled groups together, as a fraction of the capacity.
  stagger: 1, // The first starts of the throttled groups are spread over this fraction of their window.
  groupConcurrency: 1,
  groupRate: 0, // The default rate of every group, per second.
  priorities: 1,
  delayMs: 0, // Each job is delayed by up to this time.
  rate: 0, // A rate limit, as a fraction of the capacity.
  maxRunning: 0, // A limit on running jobs or permits, as a fraction of the slots.
  crashed: 0, // The fraction of the workers that crash when the measurement starts.
  stalled: 0, // The fraction of the workers whose event loops are blocked for the first half of the measurement.
  jobs: 600, // The measurement lasts as long as an ideal fleet needs for this many jobs,
  minMs: 1_000, // but at least this long.
  warmUpMs: 1_000,
  seed: 1,
};

const kinds = ['queue', 'mutex', 'semaphore', 'limiter', 'counter', 'debounce'];
const counts = [
  'workers',
  'concurrency',
  'largeConcurrency',
  'maxTxnOps',
  'producers',
  'queues',
  'locks',
  'priorities',
  'groupConcurrency',
  'heldJobs',
];
const integers = [
  ...counts,
  'large',
  'joining',
  'batch',
  'burst',
  'seed',
  'tenants',
  'throttled',
  'paused',
  'groupRate',
  'valueBytes',
  'nameBytes',
  'resultBytes',
  'failures',
];
const positive = [...counts, 'handlerMs', 'minMs', 'throttledLoad'];

/**
 * Completes the parameters with their defaults.
 *
 * @param {Partial<Shape>} parameters
 * @returns {Shape}
 * @throws RangeError for an unknown or invalid parameter
 */
export function shapeOf(parameters) {
  for (const [name, value] of Object.entries(parameters)) checkParameter(name, value);
  const shape = { ...defaults, ...parameters };
  const { kind, nearMs, farMs, load, burst, crashed, stalled } = shape;
  const { limit, rate } = planOf(shape);
  check(nearMs <= farMs, `nearMs must be at most farMs (${farMs}), got ${nearMs}`);
  check(
    crashed + stalled < 1,
    `crashed and stalled must add up to less than 1, got ${crashed} and ${stalled}`,
  );
  check(!(load && burst), `use either load or burst, got load=${load} and burst=${burst}`);
  check(kind === 'queue' || !(load || burst), `load and burst require kind=queue, got kind=${kind}`);
  for (const name of ['large', 'joining'])
    check(
      shape[name] < shape.workers,
      `${name} must be less than workers (${shape.workers}), got ${shape[name]}`,
    );
  for (const name of shape.batch ? ['concurrency', ...(shape.large ? ['largeConcurrency'] : [])] : [])
    check(
      shape[name] % shape.batch === 0,
      `${name} must be a multiple of batch (${shape.batch}), got ${shape[name]}`,
    );
  if (shape.maxRunning || kind === 'semaphore')
    check(limit > 0, `maxRunning=${shape.maxRunning} leaves ${shape.workers} workers no permit; raise it`);
  if (shape.rate || kind === 'limiter')
    check(rate?.max > 0, `rate=${shape.rate} leaves ${shape.workers} workers no token; raise it`);
  return shape;
}

/** Derives the limits, the ideal rate and the duration of the measurement. @param {Shape} shape */
export function planOf(shape) {
  const { workers, concurrency, large, largeConcurrency } = shape;
  const slots = ((workers - large) * concurrency + large * largeConcurrency) * shape.queues;
  const permits = shape.maxRunning ? Math.round(slots * shape.maxRunning) : undefined;
  const limit = shape.kind === 'mutex' ? Math.min(shape.locks, shape.workers) : permits;
  const capacity = ((limit ?? slots) * 1_000) / shape.handlerMs;
  const rate = shape.rate ? { max: Math.round(capacity * shape.rate), perMs: 1_000 } : undefined;
  const throttle = shape.throttled ? rateOf((capacity * shape.throttledLoad) / shape.throttled) : undefined;
  const perSecond = (rate?.max ?? capacity) * (shape.load || (throttle ? shape.throttledLoad : 1));
  const measureMs = shape.burst ? 3_000 : Math.max(shape.minMs, 1_000 * Math.ceil(shape.jobs / perSecond));
  const isBacklog = shape.kind === 'queue' && !shape.load && !shape.burst;
  return { slots, limit, rate, throttle, perSecond, measureMs, isBacklog };
}

/** Returns a rate whose window is at least a second. */
function rateOf(perSecond) {
  const max = Math.ceil(perSecond);
  return { max, perMs: Math.round((1_000 * max) / perSecond) };
}

/** @param {Shape} shape */
export function hasGroups({ groups, tenants, throttled, paused }) {
  return groups + tenants + throttled + paused > 0;
}

/** @param {Shape} shape */
export function concurrencyOf({ workers, concurrency, large, largeConcurrency }, index) {
  return index < workers - large ? concurrency : largeConcurrency;
}

/** The golden ratio spreads the round trips evenly, and independently of the order in which processes start. */
export function roundTripMsOf({ nearMs, farMs }, index) {
  return nearMs + (farMs - nearMs) * ((0.5 + index * 0.618034) % 1);
}

function checkParameter(name, value) {
  const names = Object.keys(defaults);
  check(names.includes(name), `unknown parameter "${name}"; expected one of: ${names.join(', ')}`);
  const mustBe = (what, isMet) => check(isMet, `${name} must be ${what}, got ${JSON.stringify(value)}`);
  if (name === 'kind') return mustBe(`one of ${kinds.join(', ')}`, kinds.includes(value));
  mustBe('a number', Number.isFinite(value));
  if (integers.includes(name)) mustBe('an integer', Number.isSafeInteger(value));
  if (positive.includes(name)) mustBe('greater than 0', value > 0);
  mustBe('at least 0', value >= 0);
}

function check(isMet, message) {
  if (!isMet) throw new RangeError(message);
}
