import { whenAborted } from '../../../src/base/cancellation.js';
import type { Conclave } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { type Entry, type Facts, notesOf } from '../history/record.js';
import type { WorkloadContext } from './workload.js';

/** An orderly close of one session. */
export interface Close {
  readonly at: number;
  /** The end of the period in which a call that the close interrupts knows its outcome. */
  readonly certainUntil: number;
}

/** The shortest request timeout, on the fastest clock. A call that waited this long for etcd may be unsure. */
const graceMs = 350;

/**
 * Runs one turn, sometimes in a separate session that is closed at a random moment.
 *
 * @param runRound must add `facts` to the input of its calls
 */
export async function sometimesClosing(
  context: WorkloadContext,
  on: string,
  runRound: (conclave: Conclave, facts: Facts) => Promise<void>,
): Promise<void> {
  const { random } = context;
  if (random.next() >= 0.25) return runRound(context.conclave, {});
  const own = await context.conclave.withSession();
  const facts = { lease: own.leaseId.toString(16) };
  whenAborted(own.signal, () => context.note('session ends', on, facts));
  const closing = context.pause(random.between(0, 800)).then(() => {
    context.note('close', on, facts);
    return own.close();
  });
  try {
    await runRound(own, facts);
  } finally {
    await closing;
  }
}

/** Returns the closes that `sometimesClosing` recorded, by lease. */
export function closesIn(entries: readonly Entry[]): ReadonlyMap<string, Close> {
  const notes = notesOf(entries);
  const timesOf = (wanted: string): Map<string, number> =>
    new Map(notes.filter(({ what }) => what === wanted).map(({ facts, at }) => [textOf(facts, 'lease'), at]));
  const ends = timesOf('session ends');
  return new Map(
    [...timesOf('close')].map(([lease, at]) => [
      lease,
      { at, certainUntil: Math.min(at + graceMs, ends.get(lease) ?? Infinity) },
    ]),
  );
}
