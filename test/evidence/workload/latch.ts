import { isConclaveError } from '../../../src/index.js';
import { numberOf, textOf } from '../history/facts.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { livesOf } from '../history/lives.js';
import { operationsOf } from '../history/record.js';
import { statesDuring, statesOf } from '../history/states.js';
import { patience } from './patience.js';
import { mayHaveReadStale } from './struck.js';
import type { Workload } from './workload.js';

const name = 'l';
const count = 4;
const ids = ['a', 'b', 'c', 'd', 'e'];

/** Clients repeatedly arrive at a latch, wait for it, and occasionally reset it. */
export const latch: Workload = {
  name: 'latch',
  needsNoSession: true,
  sometimes: ['arrive: ok', 'wait: ok', 'wait: WAIT_TIMEOUT', 'wait: CONFLICT', 'reset: ok'],

  async turn(desk) {
    const { random, signal, conclave } = desk;
    const latch = conclave.latch(name, { count });
    const dice = random.next();
    if (dice < 0.05) await desk.call('reset', name, {}, () => latch.reset());
    else if (dice < 0.4) {
      const id = ids[Math.floor(random.between(0, ids.length))] ?? '';
      await desk.call(
        'arrive',
        name,
        { id },
        () => latch.arrive(id),
        (isNew) => ({ isNew }),
      );
    } else if (dice < 0.7) {
      const wait = { signal, timeoutMs: patience(random) };
      await desk
        .call('wait', name, {}, () => latch.wait(wait))
        .catch((error: unknown) => {
          // No client is required to arrive, so a timeout is also a valid result.
          if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
        });
    } else {
      await desk.call(
        'remaining',
        name,
        {},
        () => latch.remaining(),
        (remaining) => ({ remaining }),
      );
    }
  },

  finish: ({ conclave }) => conclave.latch(name, { count }).reset(),

  /**
   * I6: checks that the latch was in the state that a call reported at some time during that call, and that
   * each id counted once.
   */
  judge({ entries, changes, namespace, lagMs = 0 }) {
    const folder = `${namespace}/latch/${name}/`;
    const states = statesOf(changes, folder);
    const blur = { readsStale: mayHaveReadStale(entries), lagMs };
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const complaints: string[] = [];
    for (const operation of operations) {
      const { call, client, outcome, input, output } = operation;
      if (outcome !== 'ok' || call === 'reset') continue;
      const isSo = statesDuring(states, operation, blur).some(({ keys }) => {
        const arrived = [...keys.keys()].filter((key) => key.startsWith(`${folder}arrived/`));
        if (call === 'arrive') return arrived.includes(`${folder}arrived/${textOf(input, 'id')}`);
        const remaining = Math.max(0, count - arrived.length);
        return remaining === (call === 'wait' ? 0 : numberOf(output, 'remaining'));
      });
      if (!isSo) complaints.push(`${client} was told ${JSON.stringify({ call, ...input, ...output })}`);
    }
    for (const id of ids) {
      const counted = operations.filter(
        ({ input, output }) => input['id'] === id && output['isNew'] === true,
      );
      const lives = livesOf(changes).filter(({ key }) => key === `${folder}arrived/${id}`);
      if (counted.length > lives.length)
        complaints.push(`${id} was counted ${counted.length} times, and was there ${lives.length} times`);
    }
    return [...complaints.map((what) => ({ rule: 'I6', what })), ...judgeErrors(operations)];
  },
};
