import { type Conclave, isConclaveError } from '../../../src/index.js';
import { type Entry, notesOf, type Violation } from '../history/record.js';
import type { WorkloadContext } from './workload.js';

const intervalMs = 700;
/** Enough for every lease and every delay of the workloads to run out several times. */
const attempts = 40;

/** Runs `work` with a client that has its own session and no local state, as a short-lived process has. */
export async function withNewClient<T>(
  { conclave }: WorkloadContext,
  work: (client: Conclave) => Promise<T>,
): Promise<T> {
  await using client = conclave.inNamespace(conclave.namespace);
  return await work(client);
}

/**
 * Repeats a call that never waits until it succeeds, and records `unavailable` if it never does. Call it from
 * `Workload.finish`, when no other task competes.
 */
export async function expectAvailable(
  context: WorkloadContext,
  on: string,
  attempt: () => Promise<boolean>,
): Promise<void> {
  for (let i = 0; i < attempts; i++) {
    if (await attempt().catch(falseIfFromLibrary)) return;
    await context.pause(intervalMs);
  }
  context.note('unavailable', on);
}

/** Reports what `expectAvailable` has recorded. */
export function checkAvailability(entries: readonly Entry[]): Violation[] {
  return notesOf(entries)
    .filter(({ what }) => what === 'unavailable')
    .map(({ on }) => ({
      rule: 'available',
      what: `${on} was unavailable for ${attempts * intervalMs} ms, although no task used it`,
    }));
}

function falseIfFromLibrary(error: unknown): false {
  if (!isConclaveError(error)) throw error;
  return false;
}
