// Stops the method of every NestJS decorator, in each way that applies to it. See stopping.test.ts.
import type { INestApplicationContext, Type } from '@nestjs/common';
import { describe, expect, it } from 'vitest';
import { Conclave, type Hold } from '../../src/index.js';
import { CronOnce, currentHold, Locked, OnLeader, Processor } from '../../src/integrations/nestjs/index.js';
import { World } from '../../src/testing/index.js';
import { Fleet, type Service, service } from '../integrations/nestjs/fixture.js';
import { collectWarnings } from '../support/warnings.js';
import { type Behavior, behaviors, cleanupResults, endOf, stopAt, Subject, ttlMs } from './stopping.js';

type Decorators = Parameters<typeof service>[0];

/** The decorators of a method, given a time limit for it. */
const methods: Record<string, (limitMs: number) => Decorators> = {
  '@Processor': (timeoutMs) => [Processor('q', { queue: { timeoutMs } })],
  '@CronOnce': (timeoutMs) => [CronOnce('c', { everyMs: 1_000 }, { timeoutMs })],
  '@OnLeader': () => [OnLeader('e')],
  '@Locked': (maxHoldMs) => [Locked('m', { maxHoldMs })],
};

interface Stop {
  readonly name: string;
  readonly methods: RegExp;
  readonly drain: boolean;
  /** Without a limit, the application closes at the stop. Otherwise, it closes shortly before the wait is over. */
  readonly hasLimit?: true;
  readonly abortMs: number;
  readonly giveUpMs: number;
  /** Whether the abort comes with the last step of the shutdown, after the providers' hooks. */
  readonly isClosing?: true;
}

const drainTimeoutMs = 7_000;

// oxfmt-ignore
const stops: readonly Stop[] = [
  { name: 'a shutdown', methods: /Processor|CronOnce|OnLeader/, drain: false, abortMs: 0, giveUpMs: 7_000 },
  { name: 'a shutdown', methods: /Locked/, drain: false, abortMs: 7_000, giveUpMs: 14_000, isClosing: true },
  { name: 'a shutdown with drain: true', methods: /./, drain: true, abortMs: 7_000, giveUpMs: 12_000 },
  ...[false, true].flatMap((drain): Stop[] => [
    { name: `timeoutMs before a shutdown (drain: ${drain})`, methods: /Processor|CronOnce/, drain, hasLimit: true, abortMs: 0, giveUpMs: 7_000 },
    { name: `maxHoldMs before a shutdown (drain: ${drain})`, methods: /Locked/, drain, hasLimit: true, abortMs: 0, giveUpMs: 10_000 },
  ]),
];

async function deploy(method: string, stop: Stop, behavior: Behavior, closeMs: number) {
  await using world = await World.open({ trace: false });
  await using fleet = new Fleet(world);
  collectWarnings();
  const subject = new Subject(behavior, { now: () => world.now(), sleep: (_, ms) => fleet.pause(ms) });
  let destroyedAt = Infinity;
  const hooks = {
    provide: 'database',
    useValue: { onModuleDestroy: () => (destroyedAt = Math.min(destroyedAt, subject.now)) },
  };
  const start = async (limitMs: number, others: (typeof hooks)[]) => {
    const body = (hold: Hold = currentHold()) => subject.call(app.get(Conclave), hold);
    const Orders: Type<Service> = service(methods[method]!(limitMs), (hold?: Hold) =>
      fleet.pause(0).then(() => body(hold)),
    );
    const app: INestApplicationContext = await fleet.start(
      { providers: [Orders, ...others] },
      { drain: stop.drain, drainTimeoutMs },
    );
    if (method === '@Locked')
      app
        .get(Orders)
        .run()
        .catch(() => {});
    return app;
  };

  // The first occurrence of the schedule is due after a second.
  const limitMs = stopAt - (method === '@CronOnce' ? 1_000 : 0);
  const leaving = await start(stop.hasLimit ? limitMs : Infinity, [hooks]);
  for (const id of ['a', 'b'])
    await leaving.get(Conclave).queue('q').enqueue(null, { id, group: 'g', attempts: 1 });
  await world.advance(stopAt - 1_000);
  await start(Infinity, []);
  await world.advance(1_000 + closeMs);

  await world.run(leaving.close());
  const closedAt = subject.now;
  await world.advance(ttlMs + 1_000);
  return {
    subject,
    destroyedAt,
    closedAt,
    logged: fleet.logged.filter((line) => line.includes('still running')),
  };
}

// client.md: nestjs-shutdown-timing
describe.each(Object.keys(methods))('%s', (method) => {
  describe.each(stops.filter((stop) => stop.methods.test(method)))('stopped by $name', (stop) => {
    it.each(behaviors)('with a method that %s', async (behavior) => {
      const endMs = endOf(behavior, stop.abortMs);
      const waitMs = Math.min(endMs, stop.giveUpMs);

      const result = await deploy(method, stop, behavior, stop.hasLimit ? waitMs - 500 : 0);

      const { subject, destroyedAt, closedAt, logged } = result;
      expect(subject.seen.aborted).toBe(stop.abortMs < endMs ? stop.abortMs : Infinity);
      expect(destroyedAt).toBe(stop.isClosing ? Math.min(waitMs, drainTimeoutMs) : waitMs);
      expect(closedAt).toBe(waitMs);
      expect(logged).toHaveLength(!stop.hasLimit && endMs > drainTimeoutMs ? 1 : 0);
      expect(subject.cleanup).toEqual(
        behavior === 'cleans up' ? cleanupResults(stop.isClosing ? 'closing' : 'open') : {},
      );

      // A time limit frees a lock after the safety margin, and the next occurrence of a schedule may be a second away.
      const freeMs = Math.min(
        endMs,
        stop.hasLimit ? (method === '@Locked' ? 3_000 : stop.giveUpMs) : Infinity,
      );
      const [earliest, latest] =
        freeMs < Infinity ? [freeMs, freeMs] : [closedAt + (ttlMs * 2) / 3, closedAt + ttlMs];
      const isRetried = method === '@CronOnce' && stop.hasLimit; // without a group, a job is released at its timeout
      expect(subject.seen.successor).toBeGreaterThanOrEqual(isRetried ? 0 : earliest);
      expect(subject.seen.successor).toBeLessThanOrEqual(
        (isRetried ? 0 : latest) + (method === '@CronOnce' ? 1_000 : 0),
      );
      expect(subject.hasOverlapped).toBe(false);
    });
  });
});
