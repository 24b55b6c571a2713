import { InjectedFaults } from '../history/injected-faults.js';
import { operationsOf } from '../history/record.js';
import { statesDuring, statesOf } from '../history/states.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { randomTimeoutMs } from './random-timeout.js';
import type { Workload } from './workload.js';

const name = 'g';

/** Clients close a gate, open it, and wait until it is open. */
export const gate: Workload = {
  name: 'gate',
  needsNoSession: true,
  sometimes: ['close: ok', 'close: ALREADY_EXISTS', 'open: ok', 'wait: ok', 'wait: WAIT_TIMEOUT'],

  async runRound(context) {
    const { random, signal, conclave } = context;
    const gate = conclave.gate(name);
    const roll = random.next();
    if (roll < 0.3) await context.call('open', name, {}, () => gate.open());
    else if (roll < 0.6) {
      const wait = { signal, timeoutMs: randomTimeoutMs(random) };
      await context.call('wait', name, {}, () => gate.wait(wait));
    } else {
      const whileAlive = roll < 0.7;
      await context.call('close', name, { whileAlive }, () => gate.close({ whileAlive }));
    }
  },

  finish: ({ conclave }) => conclave.gate(name).open(),

  /** I6: checks that the gate was in the state that a call reported at some time during that call. */
  check({ entries, changes, namespace, lagMs = 0 }) {
    const states = statesOf(changes, `${namespace}/gate/${name}`);
    const faults = new InjectedFaults(entries);
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const problems = operations.flatMap((operation) => {
      const { call, client, outcome, error, invokedAt, returnedAt } = operation;
      const impliesClosed = call === 'close' && (outcome === 'ok' || error === 'ALREADY_EXISTS');
      if (!impliesClosed && (call === 'close' || outcome !== 'ok')) return [];
      const matches = statesDuring(states, faults.backdate(operation), lagMs).some(
        ({ keys }) => keys.size > 0 === impliesClosed,
      );
      const what = `${client}: ${call} from ${invokedAt} to ${returnedAt}, and the gate was never ${impliesClosed ? 'closed' : 'open'}`;
      return matches ? [] : [{ rule: 'I6', what }];
    });
    return [...problems, ...checkUnexpectedErrors(operations)];
  },
};
