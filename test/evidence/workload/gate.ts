import { operationsOf } from '../history/record.js';
import { statesDuring, statesOf } from '../history/states.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { patience } from './patience.js';
import { mayHaveReadStale } from './struck.js';
import type { Workload } from './workload.js';

const name = 'g';

/** Clients close a gate, open it, and wait until it is open. */
export const gate: Workload = {
  name: 'gate',
  needsNoSession: true,
  sometimes: ['close: ok', 'close: ALREADY_EXISTS', 'open: ok', 'wait: ok', 'wait: WAIT_TIMEOUT'],

  async turn(desk) {
    const { random, signal, conclave } = desk;
    const gate = conclave.gate(name);
    const dice = random.next();
    if (dice < 0.3) await desk.call('open', name, {}, () => gate.open());
    else if (dice < 0.6) {
      const wait = { signal, timeoutMs: patience(random) };
      await desk.call('wait', name, {}, () => gate.wait(wait));
    } else {
      const whileAlive = dice < 0.7;
      await desk.call('close', name, { whileAlive }, () => gate.close({ whileAlive }));
    }
  },

  finish: ({ conclave }) => conclave.gate(name).open(),

  /** I6: checks that the gate was in the state that a call reported at some time during that call. */
  judge({ entries, changes, namespace, lagMs = 0 }) {
    const states = statesOf(changes, `${namespace}/gate/${name}`);
    const blur = { readsStale: mayHaveReadStale(entries), lagMs };
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const complaints = operations.flatMap((operation) => {
      const { call, client, outcome, error, invokedAt, returnedAt } = operation;
      const saysClosed = call === 'close' && (outcome === 'ok' || error === 'ALREADY_EXISTS');
      if (!saysClosed && (call === 'close' || outcome !== 'ok')) return [];
      const isSo = statesDuring(states, operation, blur).some(({ keys }) => keys.size > 0 === saysClosed);
      const what = `${client}: ${call} from ${invokedAt} to ${returnedAt}, and the gate was never ${saysClosed ? 'closed' : 'open'}`;
      return isSo ? [] : [{ rule: 'I6', what }];
    });
    return [...complaints, ...judgeErrors(operations)];
  },
};
