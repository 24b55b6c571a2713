import { type Conclave, isConclaveError } from '../../../src/index.js';
import { numberOf } from '../history/facts.js';
import { type Entry, operationsOf, type Violation } from '../history/record.js';
import { expectAvailable, judgeAvailability, withNewClient } from './availability.js';
import { whole } from './locking.js';
import { isStruck } from './struck.js';
import type { Desk, Workload } from './workload.js';

const name = 'r';
/** The lease of a block is longer than the interval between elections, so it never expires while they last. */
const limit = { max: 20, perMs: 3_000 };
/** Clocks run at most 10% too fast. */
const fastest = 1.1;

/** Long-lived and short-lived clients share a rate limit. In the end, all its tokens must return. */
export const rate: Workload = {
  name: 'rate',
  weight: 4,
  outlastsElections: true,

  turn: (desk) =>
    desk.random.next() < 0.25 ? withNewClient(desk, (own) => burst(desk, own)) : burst(desk, desk.conclave),

  async finish(desk) {
    await expectAvailable(desk, 'the full rate', () => take(desk, desk.conclave, limit.max, 'tryTake'));
  },

  sometimes: ['take: ok', 'take: WAIT_TIMEOUT', 'tryTake: ok'],

  judge: ({ entries }) => [...judgeWindows(entries), ...judgeAvailability(entries)],
};

async function burst(desk: Desk, conclave: Conclave): Promise<void> {
  const method = desk.random.next() < 0.5 ? 'take' : 'tryTake';
  for (let calls = whole(desk, 1, 6); calls > 0 && !desk.signal.aborted; calls--) {
    const tokens = desk.random.next() < 0.8 ? 1 : whole(desk, 2, 6);
    if (!(await take(desk, conclave, tokens, method))) return;
    await desk.pause(desk.random.between(0, 100));
  }
}

/** @returns whether the tokens were issued */
async function take(
  desk: Desk,
  conclave: Conclave,
  tokens: number,
  method: 'take' | 'tryTake',
): Promise<boolean> {
  const limiter = conclave.rateLimiter(name, limit);
  const work = (): Promise<boolean> =>
    method === 'take'
      ? limiter.take({ tokens, signal: desk.signal, timeoutMs: whole(desk, 0, 1_500) }).then(() => true)
      : limiter.tryTake({ tokens });
  try {
    return await desk.call(method, name, {}, work, (isIssued) => ({ tokens: isIssued ? tokens : 0 }));
  } catch (error) {
    if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
    return false;
  }
}

/** Checks that no window has more than `max` tokens, unless a fault has ended the leases of blocks early. */
function judgeWindows(entries: readonly Entry[]): Violation[] {
  if (isStruck(entries, 'expire', 'sudden expire')) return [];
  const times = operationsOf(entries)
    .filter(({ outcome }) => outcome === 'ok')
    .flatMap(({ output, returnedAt }) => Array<number>(numberOf(output, 'tokens')).fill(returnedAt))
    .sort((a, b) => a - b);
  const at = times.find((time, i) => time - (times[i - limit.max] ?? -Infinity) < limit.perMs / fastest - 1);
  if (at === undefined) return [];
  return [
    { rule: 'rate', what: `more than ${limit.max} tokens were issued in the ${limit.perMs} ms before ${at}` },
  ];
}
