import { compare, type Conclave, type Ids, put } from '../../../src/index.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { checkIds } from '../history/numbers/check-ids.js';
import { checkProposalOrder, contentionIn } from '../history/numbers/stored-number.js';
import { operationsOf } from '../history/record.js';
import { callConcurrently, randomSignal } from './concurrent-calls.js';
import type { Workload, WorkloadContext } from './workload.js';

/** The generator `scarce` starts just below the end of the 64-bit range. */
const names = ['plenty', 'scarce'] as const;
type Name = (typeof names)[number];
const scarceStart = 2n ** 63n - 40n;
const blocks = [1, 1, 2, 2, 5, undefined] as const;
/** The default block, which is more than the calls of one round request. */
const mostReserved = 100n;
const keyOf = (namespace: string, name: Name): string => `${namespace}/ids/${name}`;
const kept = new WeakMap<Conclave, Map<string, Ids>>();

/** Clients take ids in bursts, with different block sizes, from objects that they keep and from new ones. */
// guarantees.md: unique-ids
// guarantees.md: counter-contention
export const ids: Workload = {
  name: 'ids',
  clients: 3,
  latencyMs: 20,
  hasOutages: true,
  deniable: [`${keyOf('conclave', 'plenty')}/`],
  weight: 4,
  sometimes: [
    'next: ok',
    'next: AbortError',
    'next: CONFLICT',
    'next: OUTCOME_UNKNOWN',
    'nextMany: ok',
    'proposals shared a transaction',
  ],

  async runRound(context) {
    const name = context.random.next() < 0.8 ? 'plenty' : 'scarce';
    if (name === 'scarce') await createScarce(context.conclave);
    await callConcurrently(context, 6, () => take(context, name));
  },

  check({ entries, changes, namespace }) {
    const operations = operationsOf(entries);
    const checkGenerator = (name: Name): ReturnType<typeof checkIds> => {
      const key = keyOf(namespace, name);
      const calls = operations.filter(({ on }) => on === name);
      return [...checkIds(calls, changes, { key, mostReserved }), ...checkProposalOrder(changes, key)];
    };
    return [
      ...names.flatMap(checkGenerator),
      ...checkUnexpectedErrors(operations.filter(({ error }) => error !== 'AUTH')),
    ];
  },

  reached: ({ changes, namespace }) => contentionIn(changes, keyOf(namespace, 'plenty')),
};

async function createScarce({ store, namespace }: Conclave): Promise<void> {
  const key = keyOf(namespace, 'scarce');
  await store.txn({ if: [compare.createRevision(key, '=', 0n)], then: [put(key, String(scarceStart))] });
}

function take(context: WorkloadContext, name: Name): Promise<unknown> {
  const { random, conclave } = context;
  const block = blocks[Math.floor(random.between(0, blocks.length))];
  const object = `${name} ${block} ${random.next() < 0.7 ? 'kept' : random.uint32()}`;
  const objects = kept.get(conclave) ?? new Map<string, Ids>();
  const generator = objects.get(object) ?? conclave.ids(name, { block });
  kept.set(conclave, objects.set(object, generator));
  const options = { signal: randomSignal(context) };
  const isMany = random.next() < 0.4;
  const count = isMany ? 1 + Math.floor(random.between(0, 7)) : 1;
  return context.call(
    isMany ? 'nextMany' : 'next',
    name,
    { object, count },
    async () => (isMany ? generator.nextMany(count, options) : [await generator.next(options)]),
    (taken) => ({ ids: taken.map(String) }),
  );
}
