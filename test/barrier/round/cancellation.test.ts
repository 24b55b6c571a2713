import { describe, expect, it } from 'vitest';
import type { Probe } from '../../../src/base/probes.js';
import type { BarrierEntry, Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { networkFaults, opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { doubleAt, isProposal, keysBelow } from '../parties.js';

const ttlMs = 60_000;
const probes: readonly Probe[] = [
  'ticket.take',
  'ticket.taken',
  'barrier.waiting',
  'line.watching',
  'barrier.propose',
  'barrier.proposed',
];

/** The results that a party received: `passed`, `left`, or the code of an error. */
type Log = string[];
interface Party {
  readonly client: Conclave;
  readonly log: Log;
  readonly work: () => Promise<void>;
  readonly signal: AbortSignal | undefined;
}
type Scenario = (party: Party) => Promise<void>;

const scenarios: Readonly<Record<string, Scenario>> = {
  wait: async ({ client, log, signal }) => {
    await client.cyclicBarrier('b', { parties: 2 }).wait({ signal });
    log.push('passed');
  },
  'enter and leave': async ({ client, log, work, signal }) => {
    const entry = await client.doubleBarrier('b', { parties: 2 }).enter({ signal });
    await work();
    await entry.leave({ signal });
    log.push('left');
  },
  run: async ({ client, log, work, signal }) => {
    await client.doubleBarrier('b', { parties: 2 }).run(work, { signal });
    log.push('left');
  },
};

/** Schedules `interrupt` for the nth point of a kind, if the call gets that far. */
type Points = (world: World, client: Conclave, nth: number, interrupt: () => void) => void;

/** The points are `ticks` promise reactions after each probe. */
const afterProbes =
  (ticks: number): Points =>
  (world, client, nth, interrupt) => {
    let count = 0;
    const later = (left: number): void => (left > 0 ? queueMicrotask(() => later(left - 1)) : interrupt());
    for (const probe of probes) world.onProbe(probe, () => count++ === nth && later(ticks), { client });
  };

/** Each message takes 2 ms, so one of these points falls within every request and every response. */
const inFlight: Points = (world, client, nth, interrupt) =>
  void world.sleep(client, 2 * nth + 1).then(interrupt);

interface Case {
  readonly scenario: Scenario;
  readonly mode: 'close' | 'abort';
  /** How much later the other party calls, or earlier if negative. The later party also stays inside longer. */
  readonly lagMs: number;
}

/** @returns the results of both parties, or undefined if the call had ended before the point */
async function interruptAt({ scenario, mode, lagMs }: Case, points: Points, nth: number) {
  await using world = await World.open({ trace: false });
  const [client, other] = [await opened(world, ttlMs), await opened(world, ttlMs)];
  const [mine, theirs]: [Log, Log] = [[], []];
  const stop = new AbortController();
  const call = async (client: Conclave, log: Log, delayMs: number, signal?: AbortSignal): Promise<void> => {
    world.latency(client, { requestMs: 2, replyMs: 2 });
    if (delayMs > 0) await world.sleep(client, delayMs);
    const work = async (): Promise<void> => {
      log.push('passed');
      if (delayMs > 0) await world.sleep(client, 3 * delayMs);
    };
    await scenario({ client, log, work, signal }).catch((error: unknown) =>
      log.push((error as { code: string }).code),
    );
  };
  const interruption = { hasHappened: false };
  const calling = watched(world, call(client, mine, -lagMs, stop.signal));
  void call(other, theirs, lagMs);
  points(world, client, nth, () => {
    if (calling.isResolved) return;
    interruption.hasHappened = true;
    if (mode === 'close') void client.close();
    else stop.abort({ code: 'CLOSED' });
  });
  await world.advance(1_000);
  const log = `${mine.join()} | ${theirs.join()}`;
  await world.run(Promise.all([client.close(), other.close()]));
  expect(await keysBelow(world, 'conclave/')).toEqual([]);
  return interruption.hasHappened ? log : undefined;
}

describe.each(['close', 'abort'] as const)('%s at any point', (mode) => {
  // guarantees.md: barrier-close
  it.each(Object.entries(scenarios))('of %s leaves the parties in agreement', async (name, scenario) => {
    const seen = new Set<string>();
    for (const lagMs of [-2, 4]) {
      for (const points of [inFlight, afterProbes(0), afterProbes(4)]) {
        for (let nth = 0; ; nth++) {
          const log = await interruptAt({ scenario, mode, lagMs }, points, nth);
          if (log === undefined) break;
          seen.add(log);
        }
      }
    }
    const passed =
      name === 'wait'
        ? ['passed | passed']
        : ['passed,CLOSED | passed,BROKEN_BARRIER', 'passed,left | passed,left'];
    expect([...seen].sort()).toEqual(['CLOSED | ', ...passed]);
  });
});

async function inside(world: World) {
  const [a, b] = [await opened(world, ttlMs), await opened(world, ttlMs)];
  const enter = (client: Conclave): Promise<BarrierEntry> =>
    client.doubleBarrier('b', { parties: 2 }).enter();
  const [mine, theirs] = await world.run(Promise.all([enter(a), enter(b)]));
  return { a, b, mine, theirs };
}

describe('a party that stops waiting to leave', () => {
  // guarantees.md: barrier-close
  it('completes the round if it closes as the last party inside', async () => {
    await using world = await World.open({ trace: false });
    const { a, mine, theirs } = await inside(world);
    const leaving = theirs.leave();
    await world.settle();
    world.lagWatches(a, 10_000);

    await world.run(a.close());

    await world.run(Promise.all([leaving, mine.leave()]));
  });

  it('completes the round if no other party has noticed that all have left', async () => {
    await using world = await World.open({ trace: false });
    const { a, b, mine, theirs } = await inside(world);
    const leaving = theirs.leave();
    await world.settle();
    world.lagWatches(b, 1_000);

    await world.run(Promise.all([a.close(), mine.leave(), leaving]));
  });

  it('deletes the outcome even if a party of the next round has arrived', async () => {
    await using world = await World.open({ trace: false });
    const { a, b, mine, theirs } = await inside(world);
    const next = theirs
      .leave()
      .then(() => outcome(b.doubleBarrier('b', { parties: 2 }).enter({ timeoutMs: 1_000 })));
    await world.settle();
    world.latency(a, { requestMs: 100 });

    await world.run(mine.leave({ signal: AbortSignal.abort() }));

    expect(await world.run(next)).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });

  it('accepts an outcome that is written while its own is in flight', async () => {
    await using world = await World.open({ trace: false });
    const { a, mine, theirs } = await inside(world);
    world.delayRequest(a, { method: 'txn', where: isProposal, ms: 1_000, isSilent: true });
    const leaving = mine.leave({ timeoutMs: 10 });
    await world.advance(100);

    await world.run(Promise.all([theirs.leave(), leaving]));
  });

  it.each(networkFaults)('breaks the round once with a request %s', async (_, inject) => {
    await using world = await World.open({ trace: false });
    const { a, mine, theirs } = await inside(world);
    const fault = inject(world, a, { method: 'txn', where: isProposal });

    expect(await world.run(outcome(mine.leave({ timeoutMs: 10 })))).toMatchObject({ code: 'WAIT_TIMEOUT' });

    await world.advance(100);
    expect(await world.run(outcome(theirs.leave()))).toMatchObject({ code: 'BROKEN_BARRIER', key: mine.key });
    await world.advance(30_000);
    expect(fault.hasFired).toBe(true);
    expect(await keysBelow(world, doubleAt('b'))).toEqual([]);
  });
});

describe('a party that closes before it sees the round trip', () => {
  async function tripUnseen(world: World, work: (entry: BarrierEntry, client: Conclave) => unknown) {
    const [a, b] = [await opened(world, ttlMs), await opened(world, ttlMs)];
    const running = outcome(a.doubleBarrier('b', { parties: 2 }).run((entry) => work(entry, a)));
    await world.settle();
    world.lagWatches(a, 30_000);
    const theirs = await world.run(b.doubleBarrier('b', { parties: 2 }).enter());
    const leaving = watched(world, outcome(theirs.leave()));
    await world.settle();
    return { a, running, leaving };
  }

  // guarantees.md: barrier-close
  it('runs its callback with an aborted signal, and close waits for it', async () => {
    await using world = await World.open({ trace: false });
    const { a, running, leaving } = await tripUnseen(world, async ({ signal }, client) => {
      const reason: unknown = signal.reason;
      await world.sleep(client, 2_000);
      return reason;
    });

    const closing = watched(world, a.close());

    await world.advance(1_000);
    expect([closing.isResolved, leaving.isResolved]).toEqual([false, false]);
    await world.run(closing.promise);
    expect(world.calls(a).map(({ method }) => method)).toContain('leaseRevoke');
    expect(await running).toMatchObject({ code: 'CLOSED' });
    expect(await world.run(leaving.promise)).toBeUndefined();
  });

  it('can await close in that callback', async () => {
    await using world = await World.open({ trace: false });
    const { a, leaving } = await tripUnseen(world, (_, client) => client.close());
    await world.run(a.close(), { limitMs: 1_000 });
    expect(await world.run(leaving.promise)).toBeUndefined();
  });

  it('does not start its callback after close has returned', async () => {
    await using world = await World.open({ trace: false });
    const client = await opened(world, ttlMs);
    const own = await client.withSession();
    const stuck = own.mutex('m').run(() => world.sleep(client, 1_000)); // keeps the session alive
    let hasRun = false;
    const running = outcome(own.doubleBarrier('b', { parties: 2 }).run(() => (hasRun = true)));
    await world.settle();
    world.lagWatches(client, 30_000);
    await world.run((await opened(world, ttlMs)).doubleBarrier('b', { parties: 2 }).enter());
    world.latency(client, { replyMs: 100 });

    await world.run(own.close({ drainTimeoutMs: 10 }));

    expect(await world.run(running)).toMatchObject({ code: 'CLOSED' });
    expect(hasRun).toBe(false);
    await world.run(outcome(stuck));
    await world.advance(ttlMs + 2_000);
  });
});
