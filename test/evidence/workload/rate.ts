import { type Conclave, isConclaveError, type Rate } from '../../../src/index.js';
import { numberOf } from '../history/facts.js';
import { InjectedFaults } from '../history/injected-faults.js';
import { type Entry, operationsOf, type Violation } from '../history/record.js';
import { mayBeRevoked, type TokenUse } from '../history/revoked-tokens.js';
import { expectAvailable, checkAvailability, withNewClient } from './availability.js';
import { randomInt } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

export const name = 'r';
/** The lease of a block is longer than the interval between elections, so it never expires while they last. */
export const limit: Rate = { max: 20, perMs: 3_000 };
/** Clocks run at most 10% too fast. */
const fastest = 1.1;

/** Long-lived and short-lived clients share a rate limit. In the end, all its tokens must return. */
export const rate: Workload = {
  name: 'rate',
  weight: 4,
  outlastsElections: true,

  runRound: (context) =>
    context.random.next() < 0.25
      ? withNewClient(context, (own) => burst(context, own))
      : burst(context, context.conclave),

  async finish(context) {
    await expectAvailable(context, 'the full rate', () =>
      take(context, context.conclave, limit.max, 'tryTake'),
    );
  },

  sometimes: ['take: ok', 'take: WAIT_TIMEOUT', 'tryTake: ok'],

  check: ({ entries }) => [...checkWindows(entries), ...checkAvailability(entries)],
};

async function burst(context: WorkloadContext, conclave: Conclave): Promise<void> {
  const method = context.random.next() < 0.5 ? 'take' : 'tryTake';
  for (let calls = randomInt(context, 1, 6); calls > 0 && !context.signal.aborted; calls--) {
    const tokens = context.random.next() < 0.8 ? 1 : randomInt(context, 2, 6);
    if (!(await take(context, conclave, tokens, method))) return;
    await context.pause(context.random.between(0, 100));
  }
}

/** @returns whether the tokens were issued */
async function take(
  context: WorkloadContext,
  conclave: Conclave,
  tokens: number,
  method: 'take' | 'tryTake',
): Promise<boolean> {
  const limiter = conclave.rateLimiter(name, limit);
  const work = (): Promise<boolean> =>
    method === 'take'
      ? limiter
          .take({ tokens, signal: context.signal, timeoutMs: randomInt(context, 0, 1_500) })
          .then(() => true)
      : limiter.tryTake({ tokens });
  try {
    return await context.call(method, name, {}, work, (isIssued) => ({ tokens: isIssued ? tokens : 0 }));
  } catch (error) {
    if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
    return false;
  }
}

/** Checks that no window has more than `max` tokens, apart from those whose blocks a fault has revoked. */
function checkWindows(entries: readonly Entry[]): Violation[] {
  const faults = new InjectedFaults(entries);
  const { max, perMs } = limit;
  const uses = operationsOf(entries)
    .filter(({ outcome }) => outcome === 'ok')
    .flatMap(({ client, output, returnedAt: at }) =>
      Array<TokenUse>(numberOf(output, 'tokens')).fill({ client, at, perMs }),
    );
  const countAt = (now: number): number =>
    uses.filter(
      (use) => use.at <= now && now - use.at < perMs / fastest - 1 && !mayBeRevoked(faults, use, now),
    ).length;
  const at = uses.find((use) => countAt(use.at) > max)?.at;
  if (at === undefined) return [];
  return [
    { rule: 'rate', what: `more than ${limit.max} tokens were issued in the ${limit.perMs} ms before ${at}` },
  ];
}
