import { whenAborted } from '../../../src/base/cancellation.js';
import { isConclaveError } from '../../../src/index.js';
import type { Evidence, Workload } from './workload.js';
import { checkRounds } from './rounds.js';
import { randomTimeoutMs } from './random-timeout.js';
import { sometimesClosing } from './sometimes-closing.js';

const name = 'd';

// guarantees.md: round-closed
export const doubleBarrier: Workload = roundsOf('double-barrier', 3);

/**
 * Rounds of a double barrier, which the parties enter together and leave together. If more parties arrive
 * than a round needs, some are rejected.
 */
export function roundsOf(workload: string, size: number): Workload {
  return {
    name: workload,
    clients: size,
    sometimes: [
      'enter: WAIT_TIMEOUT',
      'enter: BROKEN_BARRIER',
      'enter: CONFLICT',
      'enter: CLOSED',
      'leave: CLOSED',
      'leave: BROKEN_BARRIER',
      'leave: SESSION_LOST',
      'lost',
    ],

    runRound: (context) =>
      sometimesClosing(context, name, async (conclave, facts) => {
        const { random, signal } = context;
        const barrier = conclave.doubleBarrier(name, { parties: size });
        const pass = await context.call(
          'enter',
          name,
          { size, ...facts },
          () => barrier.enter({ signal, timeoutMs: randomTimeoutMs(random) }),
          ({ round, index }) => ({ generation: Number(round), index }),
        );
        const generation = Number(pass.round);
        const closing = new Promise<void>((resolve) => {
          whenAborted(pass.signal, () => {
            if (isConclaveError(pass.signal.reason, 'CLOSED')) resolve();
            else context.note('lost', name, { key: pass.key, generation });
          });
        });
        if (random.next() < 0.5) await Promise.race([context.pause(random.between(0, 300)), closing]);
        await context.call('leave', name, { generation, size, ...facts }, () =>
          pass.leave({ signal, timeoutMs: randomTimeoutMs(random) }),
        );
      }),

    check: (evidence: Evidence) => checkRounds(evidence, { kind: 'double', name, size }),
  };
}
