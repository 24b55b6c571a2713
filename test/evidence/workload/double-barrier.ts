import { whenAborted } from '../../../src/base/when-aborted.js';
import { isConclaveError } from '../../../src/index.js';
import type { Evidence, Workload } from './workload.js';
import { judgeRounds } from './rounds.js';
import { patience } from './patience.js';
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

    turn: (desk) =>
      sometimesClosing(desk, name, async (conclave, facts) => {
        const { random, signal } = desk;
        const barrier = conclave.doubleBarrier(name, { parties: size });
        const pass = await desk.call(
          'enter',
          name,
          { size, ...facts },
          () => barrier.enter({ signal, timeoutMs: patience(random) }),
          ({ round, index }) => ({ generation: Number(round), index }),
        );
        const generation = Number(pass.round);
        const closing = new Promise<void>((resolve) => {
          whenAborted(pass.signal, () => {
            if (isConclaveError(pass.signal.reason, 'CLOSED')) resolve();
            else desk.note('lost', name, { key: pass.key, generation });
          });
        });
        if (random.next() < 0.5) await Promise.race([desk.pause(random.between(0, 300)), closing]);
        await desk.call('leave', name, { generation, size, ...facts }, () =>
          pass.leave({ signal, timeoutMs: patience(random) }),
        );
      }),

    judge: (evidence: Evidence) => judgeRounds(evidence, { kind: 'double', name, size }),
  };
}
