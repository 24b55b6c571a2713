import { isConclaveError } from '../../../src/index.js';
import { numberOf, textOf } from '../history/facts.js';
import { InjectedFaults } from '../history/injected-faults.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { lifetimesOf } from '../history/lifetimes.js';
import { operationsOf } from '../history/record.js';
import { statesDuring, statesOf } from '../history/states.js';
import { randomTimeoutMs } from './random-timeout.js';
import type { Workload } from './workload.js';

const name = 'l';
const count = 4;
const ids = ['a', 'b', 'c', 'd', 'e'];

/** Clients repeatedly arrive at a latch, wait for it, and occasionally reset it. */
export const latch: Workload = {
  name: 'latch',
  needsNoSession: true,
  sometimes: ['arrive: ok', 'wait: ok', 'wait: WAIT_TIMEOUT', 'wait: CONFLICT', 'reset: ok'],

  async runRound(context) {
    const { random, signal, conclave } = context;
    const latch = conclave.latch(name, { count });
    const roll = random.next();
    if (roll < 0.05) await context.call('reset', name, {}, () => latch.reset());
    else if (roll < 0.4) {
      const id = ids[Math.floor(random.between(0, ids.length))] ?? '';
      await context.call(
        'arrive',
        name,
        { id },
        () => latch.arrive(id),
        (isNew) => ({ isNew }),
      );
    } else if (roll < 0.7) {
      const wait = { signal, timeoutMs: randomTimeoutMs(random) };
      await context
        .call('wait', name, {}, () => latch.wait(wait))
        .catch((error: unknown) => {
          // No client is required to arrive, so a timeout is also a valid result.
          if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
        });
    } else {
      await context.call(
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
  check({ entries, changes, namespace, lagMs = 0 }) {
    const keyPrefix = `${namespace}/latch/${name}/`;
    const states = statesOf(changes, keyPrefix);
    const faults = new InjectedFaults(entries);
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const problems: string[] = [];
    for (const operation of operations) {
      const { call, client, outcome, input, output } = operation;
      if (outcome !== 'ok' || call === 'reset') continue;
      const matches = statesDuring(states, faults.backdate(operation), lagMs).some(({ keys }) => {
        const arrived = [...keys.keys()].filter((key) => key.startsWith(`${keyPrefix}arrived/`));
        if (call === 'arrive') return arrived.includes(`${keyPrefix}arrived/${textOf(input, 'id')}`);
        const remaining = Math.max(0, count - arrived.length);
        return remaining === (call === 'wait' ? 0 : numberOf(output, 'remaining'));
      });
      if (!matches)
        problems.push(`${client} got the impossible result ${JSON.stringify({ call, ...input, ...output })}`);
    }
    for (const id of ids) {
      const counted = operations.filter(
        ({ input, output }) => input['id'] === id && output['isNew'] === true,
      );
      const lifetimes = lifetimesOf(changes).filter(({ key }) => key === `${keyPrefix}arrived/${id}`);
      if (counted.length > lifetimes.length)
        problems.push(`${id} was counted ${counted.length} times, but stored ${lifetimes.length} times`);
    }
    return [...problems.map((what) => ({ rule: 'I6', what })), ...checkUnexpectedErrors(operations)];
  },
};
