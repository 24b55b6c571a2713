import { describe, expect, it } from 'vitest';
import { deniedMutex, deniedRwLock } from '../workload/denied.js';
import { mutex } from '../workload/mutex.js';
import { rate } from '../workload/rate.js';
import { tryLock } from '../workload/try-lock.js';
import type { Workload } from '../workload/workload.js';
import type { Fault } from './faults.js';
import { drawUnconfigured, type Plan } from './plan.js';
import { onVersions } from './released.js';
import { run } from './run.js';

/** Returns whether eed2243 leaves something unavailable in one of the first seeds. */
async function findsOnRelease(workload: Workload, edit = (plan: Plan): Plan => plan): Promise<boolean> {
  const released = onVersions(workload, ['eed2243']);
  for (let seed = 1; seed <= 300; seed++) {
    const { violations } = await run(edit(drawUnconfigured(workload, 'micro', seed)), released, {
      trace: false,
    });
    if (violations.some(({ rule }) => rule === 'available')) return true;
  }
  return false;
}

/** Returns an edit that keeps only some of a plan's faults. */
function only(isKept: (fault: Fault) => boolean): (plan: Plan) => Plan {
  return (plan) => ({ ...plan, faults: plan.faults.filter(isKept) });
}

describe('the simulation finds that eed2243', () => {
  it('never recovers a session after a forbidden request has lost its response', async () => {
    expect(await findsOnRelease(deniedRwLock)).toBe(true);
  });

  it('abandons the ticket of a local hand-over whose retry is rejected', async () => {
    const withoutForbiddenRequests: Workload = {
      ...deniedMutex,
      runRound: (context) => mutex.runRound(context),
    };
    const atHandOvers = only((fault) => 'afterLossAt' in fault && fault.afterLossAt === 'hold.release');
    expect(await findsOnRelease(withoutForbiddenRequests, atHandOvers)).toBe(true);
  });

  it('never ends a lock delay for clients that only try', async () => {
    expect(await findsOnRelease(tryLock)).toBe(true);
  });

  it('never returns the tokens of a closed client while etcd keeps electing leaders', async () => {
    expect(
      await findsOnRelease(
        rate,
        only(() => false),
      ),
    ).toBe(true);
  });
});
