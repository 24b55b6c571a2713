import { type Evidence, type Workload } from './workload.js';
import { checkRounds } from './rounds.js';
import { randomTimeoutMs } from './random-timeout.js';
import { sometimesClosing } from './sometimes-closing.js';

const name = 'b';
const size = 3;

/** Rounds of a cyclic barrier. If more parties arrive than a round needs, the earliest ones pass. */
// guarantees.md: barrier-agreement
export const barrier: Workload = {
  name: 'barrier',
  clients: size,
  sometimes: [
    'enter: WAIT_TIMEOUT',
    'enter: BROKEN_BARRIER',
    'enter: SESSION_LOST',
    'enter: CLOSED',
    'barrier.proposed',
  ],

  runRound: (context) =>
    sometimesClosing(context, name, async (conclave, facts) => {
      const { random, signal } = context;
      await context.call(
        'enter',
        name,
        { size, ...facts },
        () =>
          conclave
            .cyclicBarrier(name, { parties: size })
            .wait({ signal, timeoutMs: randomTimeoutMs(random) }),
        ({ round, index }) => ({ generation: Number(round), index }),
      );
    }),

  check: (evidence: Evidence) => checkRounds(evidence, { kind: 'cyclic', name, size }),
};
