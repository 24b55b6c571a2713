import { queryObjects } from 'node:v8';
import { isConclaveError } from '../../../src/index.js';
import { Random, World } from '../../../src/testing/index.js';
import { Scribe } from '../workload/scribe.js';
import type { Desk, Workload } from '../workload/workload.js';

const rounds = 15;

/** Growth below this is noise, such as a new session or watch. A leak retains at least one function per round. */
export const leakThreshold: number = rounds / 3;

/** Anything that still waits or listens retains a function. Collects garbage first. */
const liveFunctions = (): number => queryObjects(Function, { format: 'count' });

/** Runs a workload without faults, and returns by how many live functions the heap grows with each batch of rounds. */
export async function retainedFunctions(workload: Workload): Promise<number> {
  await using world = await World.open({ trace: false });
  world.allowKeys(''); // `finish` is not called
  const seats = Array.from({ length: workload.clients ?? 2 }, (_, seat) => seat);
  const desks = await Promise.all(seats.map((seat) => deskOf(world, seat)));
  await play(world, workload, desks); // creates what is created only once
  let [before, growth] = [liveFunctions(), Infinity];
  // A leak grows in every batch.
  for (let batch = 0; batch < 3 && growth >= leakThreshold; batch++) {
    await play(world, workload, desks);
    growth = liveFunctions() - before;
    before += growth;
  }
  return growth;
}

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
  await world.advance(12_000); // lets shared background work finish too
}
