import { queryObjects } from 'node:v8';
import { isConclaveError } from '../../../src/index.js';
import { Random, World } from '../../../src/testing/index.js';
import { HistoryWriter } from '../workload/history-writer.js';
import type { WorkloadContext, Workload } from '../workload/workload.js';

const rounds = 15;

/** Growth below this is noise, such as a new session or watch. A leak retains at least one function per round. */
export const leakThreshold: number = rounds / 3;

/** Anything that still waits or listens retains a function. Collects garbage first. */
const liveFunctions = (): number => queryObjects(Function, { format: 'count' });

/** Runs a workload without faults, and returns by how many live functions the heap grows with each batch of rounds. */
export async function retainedFunctions(workload: Workload): Promise<number> {
  await using world = await World.open({ trace: false });
  world.allowKeys(''); // `finish` is not called
  const slots = Array.from({ length: workload.clients ?? 2 }, (_, slot) => slot);
  const stop = new AbortController();
  const contexts = await Promise.all(slots.map((slot) => createContext(world, slot, stop.signal)));
  await runRounds(world, workload, contexts); // creates what is created only once
  let [before, growth] = [liveFunctions(), Infinity];
  // A leak grows in every batch.
  for (let batch = 0; batch < 3 && growth >= leakThreshold; batch++) {
    await runRounds(world, workload, contexts);
    growth = liveFunctions() - before;
    before += growth;
  }
  stop.abort(); // ends the streams that outlast a round
  return growth;
}

async function createContext(world: World, slot: number, signal: AbortSignal): Promise<WorkloadContext> {
  const name = `c${slot}`;
  const conclave = await world.client({ name });
  const writer = new HistoryWriter(name, { now: () => world.now(), write: () => {} });
  return {
    name,
    conclave,
    random: new Random(slot),
    signal,
    pause: (ms) => world.sleep(conclave, ms),
    call: (...args) => writer.call(...args),
    claim: (on, hold) => writer.claim(on, hold),
    note: () => {},
  };
}

async function runRounds(
  world: World,
  workload: Workload,
  contexts: readonly WorkloadContext[],
): Promise<void> {
  const work = async (context: WorkloadContext): Promise<void> => {
    for (let round = 0; round < rounds; round++) {
      await workload.runRound(context).catch((error: unknown) => {
        if (!isConclaveError(error)) throw error;
      });
    }
  };
  await world.run(Promise.all(contexts.map(work)), { limitMs: 3_600_000 });
  await world.advance(12_000); // lets shared background work finish too
}
