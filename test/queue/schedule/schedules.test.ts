import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import * as v from 'valibot';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { type Peer, World } from '../../../src/testing/index.js';
import { errorMatching } from '../../support/error-matching.js';
import { withSlots } from '../pair.js';

/** The wall-clock time at which every world starts. */
const start = Date.parse('2023-11-14T22:13:20.000Z');
const iso = (ms: number): string => new Date(ms).toISOString();
const minute = 60_000;

/** Returns the sorted ids of the jobs that have been enqueued and not yet completed. */
async function waiting(world: World): Promise<string[]> {
  const { kvs } = await world.store.get(prefix('conclave/queue/q/job/'));
  return kvs.map(({ key }) => decodeURIComponent(Buffer.from(key).toString().split('/').at(-1) ?? '')).sort();
}

/** Runs a worker on each queue and counts how often each job is started. */
function workedOn(...queues: readonly Queue[]): {
  runs: Record<string, number>;
  stop: () => Promise<unknown>;
} {
  const stop = new AbortController();
  const runs: Record<string, number> = {};
  const working = queues.map((queue) =>
    queue.work(({ id }) => void (runs[id] = (runs[id] ?? 0) + 1), { signal: stop.signal }).catch(() => {}),
  );
  return {
    runs,
    stop: () => {
      stop.abort();
      return Promise.all(working);
    },
  };
}

function firesOf(name: string, ...occurrences: readonly number[]): Record<string, number> {
  return Object.fromEntries(occurrences.map((instant) => [`${name}@${iso(instant)}`, 1]));
}

/** Matches the transaction that fires a schedule, which starts by rewriting the schedule's record. */
const isFiring = ({ then: [first] }: { then: readonly { kind: string; key?: Uint8Array }[] }): boolean =>
  first?.kind === 'put' && Buffer.from(first.key ?? []).includes('/schedule/');

describe('a schedule', () => {
  it('enqueues its value at each occurrence, with the given options', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const schedule = await queue.schedule(
      's',
      { cron: '*/5 * * * *' },
      { x: 1 },
      { priority: 7, attempts: 5, backoff: { minMs: 5, maxMs: 10 }, group: 'g' },
    );

    expect(schedule.next).toEqual(new Date('2023-11-14T22:15:00Z'));
    await world.advance(100_000);
    const delivery = await queue.receive({ timeoutMs: 0 });
    expect(delivery).toMatchObject({ id: 's@2023-11-14T22:15:00.000Z', value: { x: 1 }, attempt: 1 });
    await delivery.ack();
    await world.advance(5 * minute);

    expect(await waiting(world)).toEqual(['s@2023-11-14T22:20:00.000Z']);
    expect(await queue.schedules()).toEqual([
      {
        name: 's',
        cron: '*/5 * * * *',
        timeZone: 'UTC',
        everyMs: undefined,
        value: { x: 1 },
        catchUp: 'last',
        overlap: 'allow',
        set: undefined,
        priority: 7,
        attempts: 5,
        backoff: { minMs: 5, maxMs: 10 },
        group: 'g',
        last: new Date('2023-11-14T22:20:00Z'),
        next: new Date('2023-11-14T22:25:00Z'),
      },
    ]);
  });

  it('with an interval fires one interval after its creation and after every interval from then on', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await world.advance(1_234);
    await queue.schedule('s', { everyMs: 10_000 }, 'x');
    const worker = workedOn(queue);

    await world.advance(35_000);

    const put = start + 1_234;
    expect(worker.runs).toEqual(firesOf('s', put + 10_000, put + 20_000, put + 30_000));
    await worker.stop();
  });

  it('runs once per night across four replicas that each call `schedule` and `work`', async () => {
    await using world = await World.open();
    const replicas = await Promise.all([1, 2, 3, 4].map(() => world.client()));
    const queues = replicas.map((replica) => replica.queue('q'));
    for (const queue of queues) await queue.schedule('nightly', { cron: '14 22 * * *' }, 'report');
    const working = workedOn(...queues);
    await world.advance(minute);
    expect(working.runs).toEqual(firesOf('nightly', Date.parse('2023-11-14T22:14:00Z')));
    await working.stop();
  });

  it('causes no requests until it is due', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').schedule('s', { everyMs: 10 * minute }, 'x');
    await world.advance(minute);
    const ranges = (): number =>
      world.calls(client).filter((call) => JSON.stringify(call, textual).includes('schedule/')).length;
    const before = ranges();

    await world.advance(8 * minute);

    expect(ranges()).toBe(before);
  });

  // guarantees.md: schedule-once
  it('for 02:30 in a time zone fires once on each of the two DST transition days', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const worker = workedOn(queue);
    const setWall = (text: string): void =>
      world.jumpWall(client, Date.parse(text) - (start + world.now() + jumped));
    let jumped = 0;
    const goTo = async (text: string): Promise<void> => {
      setWall(text);
      jumped = Date.parse(text) - (start + world.now());
      await world.advance(30_000);
    };
    await goTo('2026-03-28T12:00:00Z');
    await queue.schedule('s', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, 'x');
    await goTo('2026-03-29T00:59:50Z');
    await goTo('2026-03-29T01:29:50Z');
    await goTo('2026-03-30T00:29:50Z');
    await goTo('2026-10-25T00:29:50Z');
    await goTo('2026-10-25T01:29:50Z');
    await goTo('2026-10-26T01:29:50Z');

    expect(Object.keys(worker.runs)).toEqual([
      's@2026-03-29T01:00:00.000Z',
      's@2026-03-30T00:30:00.000Z',
      's@2026-10-25T00:30:00.000Z',
      's@2026-10-26T01:30:00.000Z',
    ]);
    await worker.stop();
  });

  // guarantees.md: schedule-once
  it('that every process declares at startup is neither restarted nor rewritten', async () => {
    await using world = await World.open();
    const put = (client: Conclave): Promise<unknown> =>
      client.queue('q').schedule('s', { everyMs: minute }, { a: [1], b: undefined }, { group: 'g' });
    await put(await world.client());
    await world.advance(90_000);
    const { revision } = world;

    await put(await world.client());

    expect(
      (await world.store.get(prefix('conclave/queue/q/schedule/'))).kvs[0]?.modRevision,
    ).toBeLessThanOrEqual(revision);
    await world.advance(40_000);
    expect(await waiting(world)).toEqual([`s@${iso(start + minute)}`, `s@${iso(start + 2 * minute)}`]);
  });

  it('keeps its occurrences when its value changes, and the next job has the new value', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('s', { everyMs: minute }, 'old');
    await world.advance(50_000);

    await queue.schedule('s', { everyMs: minute }, 'new');

    await world.advance(11_000);
    expect(await queue.receive({ timeoutMs: 0 })).toMatchObject({
      id: `s@${iso(start + minute)}`,
      value: 'new',
    });
  });

  it('restarts immediately when its timing changes, without catching up on the old timing', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('s', { everyMs: 60 * minute }, 'x');
    await world.advance(minute);

    await queue.schedule('s', { everyMs: 10_000 }, 'x');

    await world.advance(11_000);
    expect(await waiting(world)).toEqual([`s@${iso(start + minute + 10_000)}`]);
  });

  it('does not repeat an occurrence when a process whose clock is behind changes its timing', async () => {
    await using world = await World.open();
    const [first, behind] = [await world.client(), await world.client()];
    const queue = first.queue('q', { keepMs: 0 });
    const worker = workedOn(queue);
    await queue.schedule('s', { cron: '*/2 * * * *' }, 'x');
    await world.advance(50_000);
    world.jumpWall(behind, -30_000);

    await behind.queue('q', { keepMs: 0 }).schedule('s', { cron: '* * * * *' }, 'x');

    await world.advance(60_000);
    expect(worker.runs).toEqual(firesOf('s', start + 40_000, start + 100_000));
    await worker.stop();
  });

  it('fires on time if it is created after the watch fell behind a compaction', async () => {
    await using world = await World.open();
    const [first, other] = [await world.client(), await world.client()];
    await first.queue('q').schedule('rare', { everyMs: 60 * minute }, 'x');
    await world.advance(31_000);
    world.compactUnderWatches(first);
    await world.advance(1_000);

    await other.queue('q').schedule('s', { everyMs: 2_000 }, 'x');

    await world.advance(2_500);
    expect(await waiting(world)).toEqual([`s@${iso(start + 34_000)}`]);
  });

  it('that many processes create concurrently exists once', async () => {
    await using world = await World.open();
    const clients = await Promise.all(Array.from({ length: 4 }, () => world.client()));
    await world.run(
      Promise.all(clients.map((client) => client.queue('q').schedule('s', { everyMs: minute }, 'x'))),
    );

    await world.advance(61_000);

    expect(await waiting(world)).toEqual([`s@${iso(start + minute)}`]);
  });

  it('enqueues its jobs even if the queue is full, because no caller could handle the error', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { maxSize: 1 });
    await queue.enqueue('x', { id: 'a' });
    await queue.schedule('s', { everyMs: minute }, 'x');

    await world.advance(61_000);

    expect(await waiting(world)).toEqual(['a', `s@${iso(start + minute)}`]);
    await expect(queue.enqueue('y')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  });

  it('runs one job at a time if it has its own group', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('s', { everyMs: 10_000 }, 'x', { group: 's' });

    await world.advance(31_000);

    expect(await queue.inspect()).toMatchObject(withSlots(1, { ready: 0, grouped: 3 }));
  });

  it('stops firing after unschedule, and its existing jobs remain', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('s', { everyMs: 10_000 }, 'x');
    await world.advance(11_000);

    expect(await queue.unschedule('s')).toBe(true);

    expect(await queue.unschedule('s')).toBe(false);
    expect(await queue.schedules()).toEqual([]);
    await world.advance(30_000);
    expect(await waiting(world)).toEqual([`s@${iso(start + 10_000)}`]);
  });

  it.each([
    ['from another application', 'hello'],
    ['from a newer version', '{"v":2}'],
    [
      'with a timing that this version cannot read',
      '{"v":1,"timing":{"cron":"? # %","timeZone":"UTC"},"catchUp":"last","job":{"priority":0},"since":0,"upTo":0}',
    ],
    ['without an interval', '{"v":1,"timing":{},"catchUp":"last","job":{"priority":0},"since":0,"upTo":0}'],
    [
      'that is corrupt',
      '{"v":1,"timing":{"everyMs":1000},"catchUp":"last","job":null,"since":1700000000000,"upTo":1700000000000}',
    ],
  ])('%s does not stop other schedules from firing', async (_, stored) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await world.store.put('conclave/queue/q/schedule/alien', stored);
    await queue.schedule('s', { everyMs: 10_000 }, 'x');

    await world.advance(11_000);

    expect(await waiting(world)).toEqual([`s@${iso(start + 10_000)}`]);
  });

  it('is rejected before any I/O if any argument is invalid', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { schema: v.string() });
    const when = { everyMs: 1_000 };

    await expect(queue.schedule('', when, 'x')).rejects.toThrow(TypeError);
    await expect(queue.schedule('x'.repeat(500), when, 'x')).rejects.toThrow(RangeError);
    await expect(queue.schedule('s', { cron: 'often' }, 'x')).rejects.toThrow(
      errorMatching(RangeError, /"q".*"s".*"often"/),
    );
    await expect(queue.schedule('s', when, 5 as never)).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    await expect(queue.schedule('s', when, 'x'.repeat(400_000))).rejects.toThrow(
      errorMatching(RangeError, '400000'),
    );
    await expect(queue.schedule('s', when, 'x', { catchUp: 'some' as never })).rejects.toThrow(
      errorMatching(RangeError, 'none, last, all'),
    );
    await expect(queue.schedule('s', when, 'x', { overlap: 'no' as never })).rejects.toThrow(
      errorMatching(RangeError, 'allow, skip'),
    );
    const one = { name: 's', when, value: 'x' };
    await expect(queue.scheduleAll('', [one])).rejects.toThrow(errorMatching(TypeError, 'scheduleAll'));
    await expect(queue.scheduleAll('program', [one, one])).rejects.toThrow(
      errorMatching(TypeError, /scheduleAll.*"s"/),
    );
    await expect(queue.scheduleAll('program', one as never)).rejects.toThrow(
      errorMatching(TypeError, '{ name, when, value'),
    );
    await expect(queue.schedule('s', when, 'x', { id: 'i' } as never)).rejects.toThrow(
      errorMatching(TypeError, '"id"'),
    );
    await expect(queue.schedule('s', when, 'x', { priority: 10 })).rejects.toThrow(RangeError);
    await expect(queue.unschedule('')).rejects.toThrow(TypeError);
    await client.close();
    await expect(queue.schedule('s', when, 'x')).rejects.toMatchObject({ code: 'CLOSED' });
    await expect(queue.schedules()).rejects.toMatchObject({ code: 'CLOSED' });

    expect(world.calls(client)).toEqual([]);
  });
});

describe('a schedule with overlap "skip"', () => {
  it('skips occurrences while its last job is waiting or running, and resumes afterward', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.schedule('s', { everyMs: minute }, 'x', { overlap: 'skip', catchUp: 'all' });
    await world.advance(10 * minute + 1_000);
    expect(await waiting(world)).toEqual([`s@${iso(start + minute)}`]);

    const delivery = await queue.receive();
    await world.advance(2 * minute);
    expect(await waiting(world)).toEqual([`s@${iso(start + minute)}`]);
    await delivery.ack();
    await world.advance(minute);

    expect(await waiting(world)).toEqual([`s@${iso(start + 13 * minute)}`]);
    await queue.schedule('s', { everyMs: minute }, 'x');
    await world.advance(minute);
    expect(await waiting(world)).toHaveLength(2);
  });
});

describe('a set of schedules', () => {
  it('is stored completely even if the caller empties its array during the call', async () => {
    await using world = await World.open();
    const schedules = ['a', 'b'].map((name) => ({ name, when: '@daily' }));

    const storing = (await world.client()).queue('q').scheduleAll('program', schedules);
    schedules.length = 0;

    expect(await storing).toHaveLength(2);
  });

  it('removes only the schedules that its application has stopped declaring', async () => {
    await using world = await World.open();
    const [old, renamed] = [(await world.client()).queue('q'), (await world.client()).queue('q')];
    const one = { when: { everyMs: minute }, value: 'x' };
    await old.schedule('single', one.when, 'x');
    await old.scheduleAll('other', [{ ...one, name: 'other' }]);
    await old.scheduleAll('program', [
      { ...one, name: 'nightly' },
      { ...one, name: 'weekly', overlap: 'skip' },
    ]);
    await world.advance(30_000);

    const put = await renamed.scheduleAll('program', [
      { ...one, name: 'weekly', overlap: 'skip' },
      { ...one, name: 'daily' },
    ]);

    expect(put.map(({ name }) => name)).toEqual(['weekly', 'daily']);
    expect((await old.schedules()).map(({ name, set }) => [name, set])).toEqual([
      ['daily', 'program'],
      ['other', 'other'],
      ['single', undefined],
      ['weekly', 'program'],
    ]);
    await world.advance(30_001);
    expect(await waiting(world)).toContain(`weekly@${iso(start + minute)}`); // the schedule was not restarted
  });
});

describe('each occurrence fires once', () => {
  let world: World;
  let first: Conclave;
  let second: Conclave;
  let worker: ReturnType<typeof workedOn>;
  /** With `keepMs: 0` there is no deduplication by id, so a second job for an occurrence would run. */
  const queueOf = (client: Conclave): Queue => client.queue('q', { keepMs: 0 });
  const occurrences = (count: number): number[] =>
    Array.from({ length: count }, (_, i) => start + (i + 1) * 10_000);

  beforeEach(async () => {
    world = await World.open();
    first = await world.client({ sessionTtlMs: 5_000 });
    second = await world.client({ sessionTtlMs: 5_000 });
    await queueOf(first).schedule('s', { everyMs: 10_000 }, 'x', { catchUp: 'all' });
    await world.settle();
    await queueOf(second).schedule('s', { everyMs: 10_000 }, 'x', { catchUp: 'all' });
    worker = workedOn(queueOf(second));
    await world.advance(11_000); // skip the first firing: it also creates the lane, so a duplicate would fail anyway
  });

  afterEach(async () => {
    await worker.stop();
    await world[Symbol.asyncDispose]();
  });

  it('with two processes', async () => {
    await world.advance(40_000);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(5)));
  });

  it.each(['queue.fire', 'queue.fired'] as const)(
    'even if the firing process crashes at %s',
    async (probe) => {
      const fault = world.onProbe(probe, (peer: Peer) => world.crash(peer), { client: first });
      await world.advance(40_000);
      fault.cancel();
      expect(worker.runs).toEqual(firesOf('s', ...occurrences(5)));
    },
  );

  // guarantees.md: schedule-once
  it('even if the firing process pauses and resumes after another has taken over', async () => {
    const fault = world.onProbe('queue.fire', (peer: Peer) => world.pause(peer), { client: first });
    await world.advance(30_000);
    fault.cancel();
    world.resume(first);
    await world.advance(10_000);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(5)));
  });

  // guarantees.md: schedule-once
  it('even if the response is lost', async () => {
    const fault = world.dropReply(first, { method: 'txn', where: isFiring });
    await world.advance(40_000);
    expect(fault.hasFired).toBe(true);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(5)));
  });

  // guarantees.md: schedule-once
  it('even if a duplicate request arrives later', async () => {
    const fault = world.repeatRequest(first, { method: 'txn', where: isFiring, ms: 15_000 });
    await world.advance(40_000);
    expect(fault.hasFired).toBe(true);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(5)));
  });

  // guarantees.md: schedule-once
  it('even if the request arrives after the schedule was replaced by another with the same name', async () => {
    const fault = world.delayRequest(first, { method: 'txn', where: isFiring, ms: 3_000 });
    world.onProbe('queue.fired', (peer: Peer) => world.pause(peer), { client: first });
    await world.advance(9_001);
    await queueOf(second).unschedule('s');
    await queueOf(second).schedule('s', { everyMs: 60 * minute }, 'other');
    await world.advance(20_000);
    expect(fault.hasFired).toBe(true);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(1)));
  });

  // guarantees.md: schedule-clock-jump
  // runbooks.md: runbooks
  it('even if the clock of the firing process jumps back', async () => {
    await world.advance(10_000);
    world.jumpWall(first, -15_000);
    await world.advance(30_001);
    // After 51 s, its clock shows 36 s.
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(3)));
  });

  // guarantees.md: queue-quota
  it('even if etcd is temporarily over quota', async () => {
    world.engine.noSpace = true;
    await world.advance(14_000);
    expect(worker.runs).toEqual(firesOf('s', ...occurrences(1)));
    world.engine.noSpace = false;
    await world.advance(30_000);
    expect(worker.runs).toMatchObject(firesOf('s', ...occurrences(4)));
  });
});

describe('occurrences that were missed while no process was running', () => {
  /**
   * Creates a 10-minute schedule, closes the only client, and starts another client after `downtimeMs`.
   *
   * @returns the ids of the jobs that are then enqueued
   */
  async function anHourLater(
    catchUp: 'none' | 'last' | 'all',
    downtimeMs = 60 * minute + 300_000,
  ): Promise<string[]> {
    await using world = await World.open();
    const first = await world.client();
    await first.queue('q').schedule('s', { everyMs: 10 * minute }, 'x', { catchUp });
    await first.close();
    await world.advance(downtimeMs);
    const second = await world.client();
    const queue = second.queue('q');
    const ids: string[] = [];
    void queue.work(({ id }) => void ids.push(id));
    await world.advance(1_000);
    return ids;
  }
  const at = (minutes: number): string => `s@${iso(start + minutes * minute)}`;

  it('are skipped by "none"', async () => {
    expect(await anHourLater('none')).toEqual([]);
  });

  it('do not include one that is less than a minute late', async () => {
    expect(await anHourLater('none', 60 * minute + 50_000)).toEqual([at(60)]);
  });

  it('are reduced to the latest by "last"', async () => {
    expect(await anHourLater('last')).toEqual([at(60)]);
  });

  // guarantees.md: schedule-catch-up
  it('are all enqueued in order by "all"', async () => {
    expect(await anHourLater('all')).toEqual([10, 20, 30, 40, 50, 60].map(at));
  });

  // guarantees.md: schedule-catch-up
  it('are limited to the latest 100 by "all"', async () => {
    const fired = await anHourLater('all', 150 * 10 * minute);
    expect(fired).toEqual(Array.from({ length: 100 }, (_, i) => at((51 + i) * 10)));
  });

  // guarantees.md: schedule-catch-up
  // guarantees.md: schedule-clock-jump
  // runbooks.md: runbooks
  it('include the occurrences that a clock jump skipped', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.schedule('all', { everyMs: 10 * minute }, 'x', { catchUp: 'all' });
    await queue.schedule('last', { everyMs: 10 * minute }, 'x');
    await queue.schedule('none', { everyMs: 10 * minute }, 'x', { catchUp: 'none' });
    await world.advance(1_000);

    world.jumpWall(client, 35 * minute);
    await world.advance(11_000);

    const fired = (name: string, minutes: number): string => `${name}@${iso(start + minutes * minute)}`;
    expect(await waiting(world)).toEqual([
      fired('all', 10),
      fired('all', 20),
      fired('all', 30),
      fired('last', 30),
    ]);
  });

  it('are delivered in chronological order', async () => {
    await using world = await World.open();
    const first = await world.client();
    await first.queue('q').schedule('s', { everyMs: minute }, 'x', { catchUp: 'all' });
    await first.close();
    await world.advance(60 * minute + 1_000);
    const queue = (await world.client()).queue('q');
    const worker = workedOn(queue);
    await world.advance(2_000);
    const minutes = Array.from({ length: 60 }, (_, i) => i + 1);
    expect(Object.keys(worker.runs)).toEqual(minutes.map(at));
    await worker.stop();
  });
});

describe('schedules that are due together', () => {
  async function scheduleMany(world: World, count: number): Promise<Conclave> {
    const client = await world.client({ sessionTtlMs: 60_000 });
    const each = { when: { everyMs: 10 * minute }, value: 0, catchUp: 'none' } as const;
    await client.queue('q').scheduleAll(
      'set',
      Array.from({ length: count }, (_, i) => ({ ...each, name: `${i}` })),
    );
    await world.advance(10 * minute - 1_000);
    return client;
  }

  it('fire in batches, and none counts as missed because the others took long', async () => {
    await using world = await World.open({ trace: false });
    const client = await scheduleMany(world, 100);
    world.latency(client, { requestMs: 100 });
    const slow = world.onProbe('queue.fired', () => world.jumpWall(client, minute));

    await world.advance(3_000);

    expect(slow.hasFired).toBe(true);
    expect(await waiting(world)).toHaveLength(100);
  });

  it('fire without one that is removed while the request is in flight', async () => {
    await using world = await World.open({ trace: false });
    const client = await scheduleMany(world, 10);
    world.delayRequest(client, { method: 'txn', where: isFiring, ms: 200, isSilent: true });
    await world.advance(1_100);

    await (await world.client()).queue('q').unschedule('7');
    await world.advance(1_000);

    expect((await waiting(world)).map((id) => id[0]).join('')).toBe('012345689');
  });

  it('fire although one of them is invalid', async () => {
    await using world = await World.open({ trace: false });
    await scheduleMany(world, 10);
    const [kv] = (await world.store.get('conclave/queue/q/schedule/7')).kvs;
    await world.store.put(kv!.key, Buffer.from(kv!.value).toString().replace('"job":{', '"job":{"group":7,'));

    await world.advance(2_000);

    expect(await waiting(world)).toHaveLength(9);
  });
});

// guarantees.md: schedule-once
it.each([
  [{ cron: '0 * * * *' }, 1],
  [{ cron: '0,30 * * * *' }, 0],
  [{ cron: '0 * * * *', timeZone: 'Europe/Berlin' }, 0],
  [{ everyMs: 60 * minute }, 0],
])('an hourly schedule that is redeclared as %j fires %i missed occurrences', async (when, ready) => {
  await using world = await World.open();
  const first = await world.client();
  await first.queue('q').schedule('s', '0 * * * *');
  await first.close();
  await world.advance(60 * minute);
  const queue = (await world.client()).queue('q');

  await queue.schedule('s', when);
  await world.advance(1_000);

  expect(await queue.inspect()).toMatchObject({ ready });
});

it("overlap: 'skip' skips occurrences while the previous job waits for its retry", async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.schedule('s', { everyMs: 1_000 }, null, { overlap: 'skip' });

  await (await world.run(queue.receive())).retry({ delayMs: minute });
  await world.advance(minute / 2);

  expect(await queue.inspect()).toMatchObject({ delayed: 1, ready: 0 });
});

function textual(_: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  return typeof value === 'bigint' ? String(value) : value;
}
