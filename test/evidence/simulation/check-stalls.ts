import type { Peer } from '../../../src/testing/index.js';
import type { Entry, Violation } from '../history/record.js';
import type { Plan } from './plan.js';

/** The tolerance for one heartbeat and for a clock that runs 10% too slow. */
const slack = 1.25;

/**
 * T1: checks that no hold is lost through stalls shorter than `maxStallMs`, combined with otherwise harmless
 * faults.
 */
export function checkHarmless({ isHarmless }: Plan, entries: readonly Entry[]): readonly Violation[] {
  const losses = isHarmless ? entries.filter((entry) => entry.kind === 'note' && entry.what === 'lost') : [];
  return losses.map((loss) => ({ rule: 'T1', what: `unnecessary loss: ${JSON.stringify(loss)}` }));
}

/**
 * T2: checks that no lease is renewed for a process that hangs.
 *
 * @param since the virtual time since which only the process's keep-alive thread has run
 * @returns a description of the violation, if there is one
 */
export function checkStallLimit(
  { name, transport }: Peer,
  since: number,
  maxStallMs: number,
): string | undefined {
  const { at = since } = transport.sent.findLast(({ method }) => method === 'keepAlive') ?? {};
  return at - since > slack * maxStallMs ? `${name} is renewed after a stall of ${at - since} ms` : undefined;
}
