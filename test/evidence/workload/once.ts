import { Conclave, type Hold } from '../../../src/index.js';
import { numberOf, parseFacts } from '../history/facts.js';
import { InjectedFaults } from '../history/injected-faults.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { notesOf, operationsOf, type Violation } from '../history/record.js';
import { type State, statesDuring, statesOf } from '../history/states.js';
import { randomTimeoutMs } from './random-timeout.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

/** The results of `kept` stay until they are reset, and the results of `cached` expire. */
const names = ['kept', 'cached'] as const;
type Name = (typeof names)[number];
const failure = new Error('the function failed');

/** Clients call `once` and reset it. The result of each run is its fencing token. */
// guarantees.md: once-one-result
// guarantees.md: once-guarded
// guarantees.md: once-expiry
export const once: Workload = {
  name: 'once',
  latencyMs: 20,
  sometimes: ['once: ok', 'once: HOLD_LOST', 'once: WAIT_TIMEOUT', 'reset: ok', 'run started'],

  async runRound(context) {
    const { random, signal, conclave } = context;
    const name = random.next() < 0.6 ? 'kept' : 'cached';
    if (random.next() < 0.3) {
      const wait = { signal, timeoutMs: randomTimeoutMs(random) };
      return context.call('reset', name, {}, () => conclave.resetOnce(name, wait));
    }
    const tasks = random.next() < 0.3 ? 3 : 1;
    const ends = await Promise.allSettled(Array.from({ length: tasks }, () => callOnce(context, name)));
    for (const end of ends) if (end.status === 'rejected' && end.reason !== failure) throw end.reason;
  },

  check: (evidence) => [
    ...names.flatMap((name) => problemsOf(evidence, name)),
    ...expiredResults(evidence),
    ...checkUnexpectedErrors(operationsOf(evidence.entries)),
  ],
};

async function callOnce(context: WorkloadContext, name: Name): Promise<void> {
  const { random, signal, conclave } = context;
  const keepMs = name === 'kept' ? Infinity : random.next() < 0.3 ? 0 : 300;
  const options = { signal, keepMs, timeoutMs: randomTimeoutMs(random) };
  const id = random.next();
  const work = async (hold: Hold): Promise<number> => {
    const token = Number(context.claim(name, hold).fencingToken);
    context.note('run started', name, { id, token });
    await context.pause(random.between(0, 200));
    // From here on, `once` stores the result and releases, and no function is left to notify of a loss.
    await context.call('end', name, { token }, () => Promise.resolve());
    if (random.next() < 0.2) throw failure;
    return token;
  };
  const call = (): Promise<number> => conclave.once(name, work, options);
  // 0.2 accepts any result that is written during the call.
  const input = { id, ...(conclave instanceof Conclave && { wallAt: conclave.store.runtime.wallNow() }) };
  await context.call('once', name, input, call, (token) => ({ token }));
}

function problemsOf({ entries, changes, namespace, lagMs = 0 }: Evidence, name: Name): Violation[] {
  const key = `${namespace}/once/${name}`;
  const results = statesOf(changes, key);
  const tickets = statesOf(changes, `${namespace}/lock/once%2F${name}/`);
  const tokenIn = (state: State): number => numberOf(parseFacts(state.keys.get(key)?.value ?? ''), 'result');
  const holderIn = ({ keys }: State): number =>
    Math.min(...[...keys.values()].map(({ createRevision }) => createRevision));
  const operations = operationsOf(entries).filter(({ on, call }) => on === name && call !== 'end');
  const faults = new InjectedFaults(entries);
  const problems: Violation[] = [];
  const report = (rule: string, what: string): number => problems.push({ rule, what: `${name}: ${what}` });

  const written = results.filter(({ keys }) => keys.size > 0);
  for (const [index, state] of written.entries()) {
    const token = tokenIn(state);
    if (holderIn(stateAt(tickets, state.revision)) !== token)
      report('once-guard', `run ${token} wrote at revision ${state.revision} without the hold`);
    if (written.slice(0, index).some((earlier) => tokenIn(earlier) === token))
      report('once-guard', `run ${token} wrote again at revision ${state.revision}`);
  }

  for (const { what, on, at, facts } of notesOf(entries)) {
    if (what !== 'run started' || on !== name) continue;
    const token = numberOf(facts, 'token');
    const granted = tickets.find((state) => holderIn(state) === token);
    const lost = granted && tickets.find((s) => s.revision > granted.revision && holderIn(s) !== token);
    // After the hold is lost, another client may reset the result before the runner reads it.
    const wasHeld = granted && (lost?.at ?? Infinity) > at + lagMs;
    if (name === 'kept' && wasHeld && stateAt(results, granted.revision).keys.size > 0)
      report('once-rerun', `run ${token} started although a result was stored`);
    const call = operations.find(({ input }) => input['id'] === facts['id']);
    const isStored = written.some((state) => tokenIn(state) === token);
    if (call?.outcome === 'no' && isStored && call.error !== 'CLOSED')
      report('once-result', `run ${token} was stored, but its call rejected with ${call.error}`);
  }

  for (const operation of operations.filter(({ outcome }) => outcome === 'ok')) {
    const { call, client, output, invokedAt } = operation;
    const matches = (state: State): boolean =>
      call === 'reset' ? state.keys.size === 0 : tokenIn(state) === output['token'];
    if (!statesDuring(results, faults.backdate(operation), lagMs).some(matches))
      report('once-result', `${client}: no state during the ${call} at ${invokedAt} matches its result`);
  }
  return problems;
}

/** Finds the calls that were made after their result's function had returned, and after its expiry by their clock. */
function expiredResults({ entries, changes, namespace }: Evidence): Violation[] {
  const operations = operationsOf(entries).filter(({ on }) => on === 'cached');
  const faults = new InjectedFaults(entries);
  const results = changes
    .filter(({ key, type }) => type === 'put' && key === `${namespace}/once/cached`)
    .map(({ value }) => parseFacts(value));
  return operations.flatMap((operation) => {
    const { client, input, output, invokedAt } = operation;
    const stored = results.find(({ result }) => result === output['token']);
    const end = operations.find((each) => each.call === 'end' && each.input['token'] === output['token']);
    if (!stored || !end || !('wallAt' in input) || invokedAt <= end.invokedAt) return [];
    // A call whose first read predates the stored revision counts as a waiter, even if that read was stale.
    const reached = changes.find(({ revision }) => revision === stored['revision']);
    if (reached && faults.backdate(operation).invokedAt < Math.min(reached.at, invokedAt)) return [];
    const lateMs = numberOf(input, 'wallAt') - numberOf(stored, 'at') - numberOf(stored, 'keepMs');
    const what = `${client}: the call at ${invokedAt} got a result that had expired ${lateMs} ms earlier`;
    return lateMs > 0 ? [{ rule: 'once-expiry', what }] : [];
  });
}

function stateAt(states: readonly State[], revision: number): State {
  return states.findLast((state) => state.revision <= revision)!;
}
