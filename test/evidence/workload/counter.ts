import type { CounterState } from '../../../src/index.js';
import type { Random } from '../../../src/testing/random.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { checkCounter } from '../history/numbers/check-counter.js';
import { checkProposalOrder, contentionIn } from '../history/numbers/stored-number.js';
import { type Facts, operationsOf } from '../history/record.js';
import { callConcurrently, randomSignal } from './concurrent-calls.js';
import type { Workload, WorkloadContext } from './workload.js';

const name = 'n';
const keyIn = (namespace: string): string => `${namespace}/counter/${name}`;

/** Clients change one counter in bursts, read it and observe it. */
// guarantees.md: transaction-once
// guarantees.md: counter-order
// guarantees.md: counter-contention
export const counter: Workload = {
  name: 'counter',
  clients: 4,
  latencyMs: 60,
  hasOutages: true,
  // Without access to the proposals, a client falls back to compare-and-swap.
  deniable: [`${keyIn('conclave')}/`],
  weight: 4,
  sometimes: [
    'add: ok',
    'add: CONFLICT',
    'add: AbortError',
    'add: OUTCOME_UNKNOWN',
    'add: UNAVAILABLE',
    'set: ok',
    'comparison succeeded',
    'comparison failed',
    'get: ok',
    'observed',
    'proposals shared a transaction',
  ],

  async runRound(context) {
    const roll = context.random.next();
    if (roll < 0.15) return observe(context);
    if (roll < 0.3) return increment(context);
    if (roll < 0.5) return callConcurrently(context, 12, () => add(context, uniqueAmount(context.random)));
    // The value that this client expects if no other client interferes.
    const guess = { value: roll < 0.8 ? (await get(context)).value : 0n };
    for (let bursts = 0; bursts < 2; bursts++)
      await callConcurrently(context, 5, () => change(context, guess));
  },

  check: ({ entries, changes, namespace }) => [
    ...checkCounter(entries, changes, keyIn(namespace)),
    ...checkProposalOrder(changes, keyIn(namespace)),
    ...checkUnexpectedErrors(operationsOf(entries).filter(({ error }) => error !== 'AUTH')),
  ],

  reached: ({ entries, changes, namespace }) => [
    ...contentionIn(changes, keyIn(namespace)),
    ...operationsOf(entries)
      .filter(({ output }) => 'isSet' in output)
      .map(({ output }) => (output['isSet'] ? 'comparison succeeded' : 'comparison failed')),
  ],
};

/** Adds the default amount, so that different clients send identical writes. */
async function increment(context: WorkloadContext): Promise<void> {
  await context.call('add', name, { operand: '1' }, () => context.conclave.counter(name).add(), sumOf);
}

async function change(context: WorkloadContext, guess: { value: bigint }): Promise<unknown> {
  const { random, conclave } = context;
  const target = conclave.counter(name);
  const options = { signal: randomSignal(context) };
  const roll = random.next();
  if (roll < 0.1) return get(context, options.signal);
  if (roll < 0.75) {
    const amount = uniqueAmount(random);
    guess.value = BigInt.asIntN(64, guess.value + amount);
    return add(context, amount, options.signal);
  }
  const expected = guess.value;
  // Half of the values wrap around to just inside a limit, so that additions overflow.
  const value = BigInt.asIntN(64, uniqueAmount(random) + (random.next() < 0.5 ? 2n ** 63n : 0n));
  const operand = String(value);
  guess.value = value;
  if (roll < 0.83) return context.call('set', name, { operand }, () => target.set(value, options));
  return context.call(
    'compareAndSet',
    name,
    { expected: String(expected), operand },
    () => target.compareAndSet(expected, value, options),
    (isSet) => ({ isSet }),
  );
}

function add(context: WorkloadContext, amount: bigint, signal?: AbortSignal): Promise<bigint> {
  const call = (): Promise<bigint> => context.conclave.counter(name).add(amount, { signal });
  return context.call('add', name, { operand: String(amount) }, call, sumOf);
}

function get(context: WorkloadContext, signal?: AbortSignal): Promise<CounterState> {
  return context.call('get', name, {}, () => context.conclave.counter(name).get({ signal }), factsOf);
}

/** Observes until it has caught up with a later read. A missed value blocks the client. */
async function observe(context: WorkloadContext): Promise<void> {
  const { conclave, random, signal } = context;
  const states = conclave.counter(name).observe({ signal });
  const next = async (): Promise<CounterState> => (await states.next()).value!;
  try {
    let state = await context.call('observe', name, {}, next, factsOf);
    await context.pause(random.between(0, 500));
    const latest = await get(context);
    while (state.value !== latest.value && state.revision < latest.revision) {
      const previous = Number(state.revision);
      state = await next();
      context.note('observed', name, { ...factsOf(state), previous });
    }
  } finally {
    await states.return();
  }
}

/** Draws from so many amounts that neither an amount nor a value of the counter repeats. */
function uniqueAmount(random: Random): bigint {
  return BigInt.asIntN(56, (BigInt(random.uint32()) << 32n) | BigInt(random.uint32()));
}

function sumOf(value: bigint): Facts {
  return { value: String(value) };
}

function factsOf({ value, revision }: CounterState): Facts {
  return { value: String(value), revision: Number(revision) };
}
