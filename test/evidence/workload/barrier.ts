import { type Evidence, type Workload } from './workload.js';
import { judgeRounds } from './rounds.js';
import { patience } from './patience.js';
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

  turn: (desk) =>
    sometimesClosing(desk, name, async (conclave, facts) => {
      const { random, signal } = desk;
      await desk.call(
        'enter',
        name,
        { size, ...facts },
        () => conclave.cyclicBarrier(name, { parties: size }).wait({ signal, timeoutMs: patience(random) }),
        ({ round, index }) => ({ generation: Number(round), index }),
      );
    }),

  judge: (evidence: Evidence) => judgeRounds(evidence, { kind: 'cyclic', name, size }),
};
