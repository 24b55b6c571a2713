import { describe, expect, it } from 'vitest';
import { isFullSize } from '../../support/full-size.js';
import { Fleet } from './fleet.js';

const roundTripMs = 10;

describe('the start delay', () => {
  it('is 2 round trips on an idle dispatcher, and 3 on another worker', async () => {
    await using fleet = await Fleet.open({ workers: 3, handlerMs: 5_000 });
    const delays = [await fleet.timeToStart(), await fleet.timeToStart(), await fleet.timeToStart()];

    expect(fleet.starts[0]?.worker).toBe(0);
    expect(delays.map((ms) => Math.round(ms / roundTripMs))).toEqual([2, 3, 3]);
  });

  it('of a group does not depend on the backlog of another', async () => {
    await using fleet = await Fleet.open({ workers: 1, handlerMs: 50 });
    await fleet.enqueue(200, { group: 'large' });
    await fleet.world.advance(200);

    expect(await fleet.timeToStart({ group: 'small' })).toBeLessThan(200);
  });
});

describe('when the dispatcher', () => {
  it('stops gracefully, the queue does not pause', async () => {
    await using fleet = await Fleet.open({ workers: 4, handlerMs: 5 });
    for (const index of [0, 1, 2]) {
      const closing = fleet.client(index).close();
      for (let i = 0; i < 8; i++) expect(await fleet.timeToStart()).toBeLessThan(8 * roundTripMs);
      await fleet.world.run(closing);
    }
  });

  it.each(['crash', 'stall'] as const)('has a %s, the standby replaces it within 250 ms', async (fault) => {
    await using fleet = await Fleet.open({ workers: 3, handlerMs: 5 });
    await fleet.timeToStart();
    await fleet.world.advance(30);
    fleet.world[fault](fleet.client(0));

    expect(await fleet.timeToStart()).toBeLessThan(250 + 2 * roundTripMs);
    await fleet.enqueue(9);
    await fleet.world.advance(150);
    expect(fleet.starts).toHaveLength(11); // none was offered to the former dispatcher
  });
});

describe.each(['crash', 'stall'] as const)(
  'after a %s of any two workers, the others start jobs within 1 s',
  (fault) => {
    const pairs = [
      [0, 1],
      [0, 2],
      [1, 2],
      [2, 3],
    ].slice(0, isFullSize ? 4 : 2);
    const open = (handlerMs: number): Promise<Fleet> => Fleet.open({ workers: 4, handlerMs });
    const hit = (fleet: Fleet, pair: readonly number[]): void =>
      pair.forEach((index) => fleet.world[fault](fleet.client(index)));

    it.each(pairs)('on a quiet queue: %i and %i', async (...pair) => {
      await using fleet = await open(5_000);
      hit(fleet, pair);
      await fleet.enqueue(2);
      await fleet.world.advance(1_000);

      expect(fleet.starts).toHaveLength(2);
    });

    it.each(pairs)('on a busy queue: %i and %i', async (...pair) => {
      await using fleet = await open(100);
      await fleet.enqueue(100);
      await fleet.world.advance(500);
      hit(fleet, pair);
      await fleet.world.advance(1_500);

      for (const worker of [0, 1, 2, 3].filter((index) => !pair.includes(index)))
        expect(fleet.longestGapMs(worker)).toBeLessThan(1_000);
    });

    it.each([undefined, 'group'])('if jobs arrived while all were busy: %s', async (group) => {
      await using fleet = await Fleet.open({ workers: 3, handlerMs: (job) => (job < 2 ? 60_000 : 2_000) });
      await fleet.timeToStart();
      await fleet.timeToStart();
      await fleet.timeToStart({ group });
      await fleet.enqueue(1, { group });
      // A turn follows the enqueue, so that `arrivals` shows nothing.
      await fleet.world.run(
        fleet.producer.receive({ timeoutMs: 0 }).then(
          (job) => job.release(),
          () => {},
        ),
      );
      await fleet.world.advance(500);
      hit(fleet, [0, 1]);
      await fleet.world.advance(2_500);

      expect(fleet.starts).toHaveLength(4);
    });

    it('if the only waiting job is in an offer to one of them', async () => {
      await using fleet = await Fleet.open({ workers: 3, handlerMs: 60_000 });
      await fleet.timeToStart();
      await fleet.world.advance(1_000);
      hit(fleet, [1]);
      await fleet.enqueue(1);
      await fleet.world.advance(30);
      hit(fleet, [0]);
      await fleet.world.advance(1_000);

      expect(fleet.starts).toHaveLength(2);
    });
  },
);

describe('blocked handlers, distance and slow commits', () => {
  it('eight workers whose handlers block for about 300 ms lose less than a fifth', async () => {
    // Handlers of one duration would all end together, so that no worker waits for a blocked dispatcher.
    const handlerMs = (job: number): number => 200 + ((job * 7_919) % 201);
    await using fleet = await Fleet.open({ workers: 8, handlerMs, isBlocking: true });
    await fleet.enqueue(200);
    await fleet.world.advance(2_000);
    const before = fleet.starts.length;
    await fleet.world.advance(4_000);

    expect(fleet.starts.length - before).toBeGreaterThan((0.8 * 8 * 4_000) / (300 + roundTripMs));
  });

  it('brief stalls of the dispatcher cause no takeover among workers with short handlers', async () => {
    await using fleet = await Fleet.open({ workers: 2, handlerMs: 5 });
    await fleet.enqueue(300);
    await fleet.world.advance(300);
    for (let i = 0; i < 5; i++) {
      fleet.world.stall(fleet.client(0));
      await fleet.world.advance(180);
      fleet.world.resume(fleet.client(0));
      await fleet.world.advance(100);
    }

    expect(fleet.starts.length).toBeLessThan(300);
    expect(fleet.takeovers).toBe(0);
  });

  it('two distant seniors do not throttle the others', async () => {
    await using fleet = await Fleet.open({ workers: 4, handlerMs: 150, roundTripsMs: [200, 200] });
    await fleet.enqueue(200);
    await fleet.world.advance(5_000);

    expect(fleet.starts.filter(({ worker }) => worker > 1).length).toBeGreaterThan((0.8 * 2 * 5_000) / 160);
  });

  it.each(isFullSize ? [80, 150, 300] : [300])(
    'the oldest worker gets jobs from %i ms away, and does not throttle others',
    async (ms) => {
      await using fleet = await Fleet.open({ workers: 3, handlerMs: 20, roundTripsMs: [ms] });
      await fleet.enqueue(400);
      await fleet.world.advance(3_000);
      const counts = [0, 1, 2].map((index) => fleet.starts.filter(({ worker }) => worker === index).length);

      expect(counts[0]).toBeGreaterThanOrEqual(4);
      expect(Math.min(...counts.slice(1))).toBeGreaterThan((0.85 * 3_000) / (20 + roundTripMs));
      expect(fleet.takeovers).toBeLessThanOrEqual(1);
    },
  );

  it('commits that become slow cause no duel', async () => {
    await using fleet = await Fleet.open({ workers: 4, handlerMs: 200 });
    await fleet.enqueue(300);
    await fleet.world.advance(1_000);
    for (const index of [0, 1, 2, 3]) fleet.world.latency(fleet.client(index), { requestMs: 400 });
    await fleet.world.advance(8_000);
    const { takeovers } = fleet;
    const started = fleet.starts.length;
    await fleet.world.advance(10_000);

    expect(fleet.takeovers).toBe(takeovers);
    expect(fleet.starts.length - started).toBeGreaterThanOrEqual(20);
  });
});

describe('clocks', () => {
  it('a standby corrects a delay that arrives while the dispatcher is stalled', async () => {
    await using fleet = await Fleet.open({ workers: 2, handlerMs: 5 });
    fleet.world.jumpWall(fleet.producerClient, -3_600_000);
    fleet.world.stall(fleet.client(0));

    expect(Math.round((await fleet.timeToStart({ delayMs: 2_000 })) / 100)).toBe(20);
  });

  it.each([600, 3_600_000])(
    'a standby that is %i ms ahead starts no job early, even after a takeover',
    async (ms) => {
      await using fleet = await Fleet.open({ workers: 2, handlerMs: 5 });
      const { world } = fleet;
      world.jumpWall(fleet.client(1), ms);
      const inOneSecond = (): { runAt: Date } => ({ runAt: new Date(world.wallNow() + 1_000) });
      const delays = [await fleet.timeToStart(inOneSecond())];
      world.stall(fleet.client(0));
      await fleet.timeToStart();
      delays.push(await fleet.timeToStart(inOneSecond()), await fleet.timeToStart({ delayMs: 1_000 }));

      expect(Math.min(...delays)).toBeGreaterThanOrEqual(1_000);
      expect(Math.max(...delays)).toBeLessThan(1_100);
    },
  );

  it.each([-3_600_000, -3_000, 3_000, 3_600_000])(
    'a delay is right if its producer is off by %i ms',
    async (ms) => {
      await using fleet = await Fleet.open({ workers: 2, handlerMs: 5 });
      fleet.world.jumpWall(fleet.producerClient, ms);
      const delayMs = await fleet.timeToStart({ delayMs: 2_000 });

      expect(delayMs).toBeGreaterThanOrEqual(2_000);
      expect(delayMs).toBeLessThan(2_100);
    },
  );
});

describe('an idle queue', () => {
  it('gets one read per worker and resync, and no write', async () => {
    await using fleet = await Fleet.open({ workers: 5, handlerMs: 5 });
    await fleet.enqueue(10);
    await fleet.enqueue(1, { delayMs: 3_600_000 });
    await fleet.world.advance(2_000);
    const { requests } = fleet;
    const { revision } = fleet.world;
    await fleet.world.advance(60_000);

    expect(fleet.world.revision).toBe(revision);
    expect(fleet.requests - requests).toBeLessThanOrEqual(5 * 4);
  });

  it('writes once for a delayed job, however many workers watch', async () => {
    await using fleet = await Fleet.open({ workers: 10, handlerMs: 5 });
    await fleet.enqueue(1, { delayMs: 3_600_000 });
    const { revision } = fleet.world;
    await fleet.world.advance(2_000);

    expect(fleet.world.revision - revision).toBeLessThanOrEqual(1);
  });
});
