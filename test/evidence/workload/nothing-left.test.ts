import { queryObjects } from 'node:v8';
import { expect, it } from 'vitest';
import { isConclaveError } from '../../../src/index.js';
import { Random } from '../../../src/testing/random.js';
import { World } from '../../../src/testing/index.js';
import { workloads } from '../simulation/workloads.js';
import { Scribe } from './scribe.js';
import type { Desk, Workload } from './workload.js';

const rounds = 15;

/** Whatever waits for something has some. Collects garbage first. */
const living = (): number => queryObjects(Function, { format: 'count' });

async function deskOf(world: World, seat: number): Promise<Desk> {
  const name = `c${seat}`;
  const conclave = await world.client({ name });
  const scribe = new Scribe(name, { now: () => world.now(), write: () => {} });
  return {
    name,
    conclave,
    random: new Random(seat),
    signal: new AbortController().signal,
    pause: (ms) => world.sleep(conclave, ms),
    call: (...args) => scribe.call(...args),
    claim: (on, hold) => scribe.claim(on, hold),
    note: () => {},
  };
}

async function play(world: World, workload: Workload, desks: readonly Desk[]): Promise<void> {
  const work = async (desk: Desk): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      await workload.turn(desk).catch((error: unknown) => {
        if (!isConclaveError(error)) throw error;
      });
    }
  };
  await world.run(Promise.all(desks.map(work)), { limitMs: 3_600_000 });
  await world.advance(12_000); // what was under way for them all has ended, too
}

const named = workloads.map((workload) => [workload.name, workload] as const);

it.each(named)(
  '%s: nothing is left in a process of calls that have ended #evidence-1',
  async (_, workload) => {
    await using world = await World.open({ trace: false });
    world.allowKeys(''); // nobody finishes
    const seats = Array.from({ length: workload.clients ?? 2 }, (_, seat) => seat);
    const desks = await Promise.all(seats.map((seat) => deskOf(world, seat)));
    await play(world, workload, desks); // what is made once is there after this
    const growth = async (): Promise<number> => {
      const before = living();
      await play(world, workload, desks);
      return living() - before;
    };
    // A session or a follower may have come in between, or something of the test runner. A leak grows each time.
    const most = rounds / 3;
    let left = await growth();
    for (let again = 0; again < 2 && left >= most; again++) left = await growth();
    expect(left).toBeLessThan(most);
  },
  60_000,
);
