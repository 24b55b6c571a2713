// Stops every call that runs a callback, in each way that applies to it. stopping-nestjs.test.ts has the decorators.
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Conclave, WorkOptions } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { collectWarnings } from '../support/warnings.js';
import { forQueueFormat } from './queue-formats.js';
import {
  type Behavior,
  behaviors,
  cleanupResults,
  endOf,
  type Signals,
  stopAt,
  Subject,
  ttlMs,
} from './stopping.js';

type Options = Pick<WorkOptions, 'signal' | 'drain' | 'drainTimeoutMs' | 'onError'> & { maxHoldMs?: number };
type Callback = (signals: Signals) => Promise<void>;

/** A `worker` and a `leader` run until they are stopped. A `lock` accepts `maxHoldMs`, and a `section` does not. */
type Kind = 'worker' | 'leader' | 'lock' | 'section';

interface Call {
  /** The method of the public API, and then any variant. */
  readonly name: string;
  readonly kind: Kind;
  readonly start: (client: Conclave, callback: Callback, options: Options) => Promise<unknown>;
  /** Set if a successor has to repeat the call until it gets its turn. */
  readonly polls?: true;
}

const pollMs = 100;
const queueOf = (client: Conclave, options = {}) => client.queue('q', options);
const semaphoreOf = (client: Conclave) => client.semaphore('s', { limit: 1 });

const calls: readonly Call[] = [
  { name: 'Queue.work', kind: 'worker', start: (c, callback, options) => queueOf(c).work(callback, options) },
  {
    name: 'Queue.work with prefetch',
    kind: 'worker',
    start: (c, callback, options) => queueOf(c).work(callback, { ...options, prefetch: 4 }),
  },
  {
    name: 'Queue.work with maxRunning',
    kind: 'worker',
    start: (c, callback, options) => queueOf(c, { maxRunning: 1 }).work(callback, options),
  },
  {
    name: 'Queue.work with keepRecent',
    kind: 'worker',
    start: (c, callback, options) => queueOf(c, { keepRecent: 10 }).work(callback, options),
  },
  {
    name: 'Queue.workBatches',
    kind: 'worker',
    start: (c, callback, options) =>
      queueOf(c).workBatches(([job], batch) => callback({ ...batch, isHeld: () => job!.isHeld() }), options),
  },
  {
    name: 'Election.lead',
    kind: 'leader',
    start: (c, callback, options) => c.election('e').lead(callback, options),
  },
  {
    name: 'Shards.run',
    kind: 'leader',
    start: (c, callback, options) =>
      c
        .group('g')
        .shards(1)
        .run((_, hold) => callback(hold), options),
  },
  { name: 'Lock.run', kind: 'lock', start: (c, callback, options) => c.mutex('m').run(callback, options) },
  {
    name: 'Lock.run of several mutexes',
    kind: 'lock',
    start: (c, callback, options) => c.multiLock(['a', 'b']).run(callback, options),
  },
  {
    name: 'Lock.run with a downgrade',
    kind: 'lock',
    start: (c, callback, options) =>
      c.rwLock('l').write.run(async (hold) => callback(await hold.downgrade()), options),
  },
  {
    name: 'Lock.tryRun',
    kind: 'lock',
    polls: true,
    start: (c, callback, options) => c.mutex('m').tryRun(callback, options),
  },
  {
    name: 'Semaphore.run',
    kind: 'lock',
    start: (c, callback, options) => semaphoreOf(c).run(callback, options),
  },
  {
    name: 'Semaphore.tryRun',
    kind: 'lock',
    polls: true,
    start: (c, callback, options) => semaphoreOf(c).tryRun(callback, options),
  },
  {
    name: 'Primitives.once',
    kind: 'section',
    polls: true,
    start: (c, callback) => c.once('o', callback, { keepMs: 0 }),
  },
  {
    name: 'DoubleBarrier.run',
    kind: 'section',
    polls: true,
    start: (c, callback) => c.doubleBarrier('b', { parties: 1 }).run(callback),
  },
];

interface Stop {
  readonly name: string;
  readonly kinds: readonly Kind[];
  readonly by: 'shutdown' | 'close' | 'signal' | 'timeoutMs' | 'maxHoldMs' | 'cancel' | 'loss';
  readonly options?: Options;
  /** When the callback's `signal` aborts. */
  readonly abortMs: number;
  /** When the callback is given up. */
  readonly giveUpMs: number;
  /** When a long-running call stops waiting, if that is earlier. */
  readonly settleMs?: number;
  /** When a successor starts at the latest, if the hold does not stay valid. */
  readonly successorMs?: number;
}

const loops = ['worker', 'leader'] as const;
const sections = ['lock', 'section'] as const;
const all = [...loops, ...sections];
const timeouts = { shutdown: 20_000, close: 9_000 };
const drain = (drainTimeoutMs?: number): Options => ({ drain: true, drainTimeoutMs });
const seven = { drainTimeoutMs: 7_000 };

// oxfmt-ignore
const stops: readonly Stop[] = [
  { name: 'a shutdown', kinds: ['worker', ...sections], by: 'shutdown', abortMs: 20_000, giveUpMs: 25_000 },
  { name: 'a shutdown', kinds: ['leader'], by: 'shutdown', abortMs: 0, giveUpMs: 25_000 },
  { name: 'a shutdown with drain: false', kinds: loops, by: 'shutdown', options: { drain: false }, abortMs: 0, giveUpMs: 25_000 },
  { name: 'a shutdown with drain: true', kinds: loops, by: 'shutdown', options: drain(), abortMs: 20_000, giveUpMs: 25_000 },
  { name: 'a shutdown with a shorter drain', kinds: loops, by: 'shutdown', options: drain(7_000), abortMs: 7_000, settleMs: 12_000, giveUpMs: 25_000 },
  { name: 'a shutdown with an equal drain', kinds: loops, by: 'shutdown', options: drain(20_000), abortMs: 20_000, giveUpMs: 25_000 },
  { name: 'a shutdown with a longer drain', kinds: loops, by: 'shutdown', options: drain(20_500), abortMs: 20_000, giveUpMs: 25_000 },
  { name: 'close', kinds: all, by: 'close', abortMs: 0, giveUpMs: 9_000 },
  { name: 'close with drain: true', kinds: loops, by: 'close', options: drain(3_000), abortMs: 3_000, settleMs: 6_000, giveUpMs: 9_000 },
  { name: 'its signal', kinds: loops, by: 'signal', abortMs: 0, giveUpMs: 10_000 },
  { name: 'its signal with a timeout', kinds: loops, by: 'signal', options: seven, abortMs: 0, giveUpMs: 7_000 },
  { name: 'its signal with drain: true', kinds: loops, by: 'signal', options: drain(), abortMs: 10_000, giveUpMs: 15_000 },
  { name: 'its signal with a short drain', kinds: loops, by: 'signal', options: drain(3_000), abortMs: 3_000, giveUpMs: 6_000 },
  { name: 'timeoutMs', kinds: ['worker'], by: 'timeoutMs', options: seven, abortMs: 0, giveUpMs: 7_000, successorMs: 7_000 },
  { name: 'a cancel', kinds: ['worker'], by: 'cancel', options: seven, abortMs: 0, giveUpMs: 7_000, successorMs: 7_000 },
  { name: 'maxHoldMs', kinds: ['lock'], by: 'maxHoldMs', options: { maxHoldMs: stopAt }, abortMs: 0, giveUpMs: 10_000, successorMs: 3_000 },
  { name: 'a loss', kinds: loops, by: 'loss', options: seven, abortMs: 0, giveUpMs: 7_000, successorMs: 0 },
  { name: 'a loss', kinds: sections, by: 'loss', abortMs: 0, giveUpMs: 10_000, successorMs: 0 },
];

/** Stops a callback while another process waits for its turn. A shutdown follows at `shutdownMs`, unless it is the stop. */
async function deploy(call: Call, stop: Stop, behavior: Behavior, shutdownMs: number) {
  await using world = await World.open({ trace: false });
  world.allowKeys('conclave/');
  collectWarnings();
  const [leaving, staying] = [await world.client(), await world.client()];
  const subject = new Subject(behavior, { now: () => world.now(), sleep: (c, ms) => world.sleep(c, ms) });
  const isLoop = call.kind === 'worker' || call.kind === 'leader';
  const start = (client: Conclave, options: Options) =>
    call.start(client, (signals) => subject.call(client, signals), {
      ...(isLoop && { onError() {} }),
      ...options,
    });
  // The second job of a group has to wait for the first.
  const timeoutMs = stop.by === 'timeoutMs' ? stopAt : undefined;
  for (const id of call.kind === 'worker' ? ['a', 'b'] : [])
    await queueOf(staying).enqueue(null, { id, group: 'g', attempts: 1, timeoutMs });

  const controller = new AbortController();
  const running = start(leaving, { ...stop.options, ...(isLoop && { signal: controller.signal }) });
  const settledAt = subject.timeOf(running);
  await world.advance(stopAt - 1_000);
  const succeeding = (async () => {
    while (subject.seen.successor === Infinity) {
      await start(staying, {}).catch(() => {});
      await world.sleep(staying, pollMs, { signal: staying.stopping });
    }
  })().catch(() => {});
  await world.advance(1_000);

  if (stop.by === 'signal') controller.abort();
  if (stop.by === 'cancel') await queueOf(staying).cancel('a');
  if (stop.by === 'loss') await world.expireSession(leaving);
  if (stop.by === 'shutdown' || stop.by === 'close') {
    await world.run(leaving[stop.by]({ drainTimeoutMs: timeouts[stop.by] }));
  } else {
    await world.advance(shutdownMs);
    await world.run(leaving.shutdown({ drainTimeoutMs: 120_000 }), { limitMs: 130_000 });
  }
  const closedAt = subject.now;
  await world.advance(ttlMs + 1_000);
  await world.run(Promise.all([staying.close(), succeeding]));
  return { subject, isLoop, settledAt: settledAt(), closedAt };
}

// client.md: stop-sequence
describe.each(forQueueFormat(calls))('$name', (call) => {
  describe.each(stops.filter(({ kinds }) => kinds.includes(call.kind)))('stopped by $name', (stop) => {
    it.each(behaviors)('with a callback that %s', async (behavior) => {
      const endMs = endOf(behavior, stop.abortMs);
      const waitMs = Math.min(endMs, stop.giveUpMs);

      // A later shutdown starts when the wait is almost over, or when the stopped call has just resolved.
      const shutdownMs = stop.by === 'signal' ? waitMs : waitMs - 500;
      const { subject, isLoop, settledAt, closedAt } = await deploy(call, stop, behavior, shutdownMs);

      const { stopping, aborted, successor } = subject.seen;
      expect(stopping).toBe(call.name === 'DoubleBarrier.run' ? Infinity : 0);
      expect(aborted).toBe(stop.abortMs < endMs ? stop.abortMs : Infinity);
      expect(settledAt).toBe(isLoop ? Math.min(waitMs, stop.settleMs ?? Infinity) : endMs);
      expect(closedAt).toBe(waitMs);

      const isClosing = stop.by === 'close' || (stop.by === 'shutdown' && stop.abortMs === timeouts.shutdown);
      const state = isClosing ? 'closing' : stop.by === 'loss' ? 'session lost' : 'open';
      expect(subject.cleanup).toEqual(behavior === 'cleans up' ? cleanupResults(state) : {});

      // A hold that stays valid under a hung callback ends with the lease, which is renewed every third of its TTL.
      const freeMs = Math.min(endMs, stop.successorMs ?? Infinity);
      const [earliest, latest] =
        freeMs < Infinity ? [freeMs, freeMs] : [closedAt + (ttlMs * 2) / 3, closedAt + ttlMs];
      expect(successor).toBeGreaterThanOrEqual(earliest);
      expect(successor).toBeLessThanOrEqual(latest + (call.polls ? pollMs : 0));
      expect(subject.hasOverlapped).toBe(false);
    });
  });
});

it('stops every public call that accepts a function', () => {
  const exempt = {
    'runs under no hold, and gets no signal':
      /atomically$|^Live(Value|Settings)\.update$|^ignoreEnclosingHolds$/,
    'is part of a handler': /^Delivery\.step$/,
    'is the `work` of `Queue`': /^TypedQueue\.work$/,
    'belongs to the runtime or to tests': /\.(setTimer|afterThisTurn|soon|onProbe|whenAborted)$/,
    'is a decorator of stopping-nestjs.test.ts': /^(Locked|Processor|OnLeader|CronOnce)$/,
  };
  const api = readFileSync('test/project/public-api.txt', 'utf8');
  const takesFunction = /^(\w+)(?:<.*?>)?\((?:.*(?:=>|Handler|Work\b).*\): |.*\): \w*MethodDecorator)/;
  const methods = [...api.matchAll(/^(?:type of )?(?:class|interface) (\w+).*\{\n([^]*?)^\}/gm)].flatMap(
    ([, owner, body]) =>
      body!
        .split(/^ {4}(?=\w)/m)
        .flatMap((member) => takesFunction.exec(member.replaceAll('\n', ''))?.[1] ?? [])
        .map((name) => `${owner}.${name}`),
  );
  const functions = api
    .split('\n')
    .flatMap((line) => takesFunction.exec(line.replace(/^function /, ''))?.[1] ?? []);
  const stopped = new Set(calls.map(({ name }) => name.split(' ')[0]));

  const found = new Set(
    [...methods, ...functions].filter((name) => !Object.values(exempt).some((each) => each.test(name))),
  );

  expect(found).toEqual(stopped);
});
