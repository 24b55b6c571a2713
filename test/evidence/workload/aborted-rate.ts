import { WaitTimeoutError } from '../../../src/index.js';
import { randomInt } from './locking.js';
import { limit, name, rate } from './rate.js';
import type { Workload, WorkloadContext } from './workload.js';

/** The `rate` workload with concurrent calls of `tryTake`, which share requests, and some of which are aborted. */
export const abortedRate: Workload = {
  ...rate,
  name: 'aborted-rate',
  latencyMs: 20,
  sometimes: ['tryTake: ok', 'tryTake: WAIT_TIMEOUT'],

  async runRound(context) {
    await Promise.all(Array.from({ length: randomInt(context, 1, 3) }, () => tryTake(context)));
  },
};

async function tryTake(context: WorkloadContext): Promise<void> {
  const limiter = context.conclave.rateLimiter(name, limit);
  const tokens = randomInt(context, 1, 4);
  const controller = new AbortController();
  const { signal } = controller;
  const waitMs = randomInt(context, 0, 100);
  const aborting = context
    .pause(waitMs)
    .then(() => controller.abort(new WaitTimeoutError('gave up', waitMs)));
  const take = (): Promise<boolean> => limiter.tryTake({ tokens, signal });
  try {
    await context.call('tryTake', name, {}, take, (isIssued) => ({ tokens: isIssued ? tokens : 0 }));
  } catch (error) {
    if (error !== signal.reason) throw error;
  }
  await aborting;
}
