import { isConclaveError } from '../../../src/index.js';
import { DocumentedErrors } from '../history/documented-errors.js';
import { operationsOf } from '../history/record.js';
import { type Call, methodUses } from './method-uses.js';
import type { WorkloadContext, Workload } from './workload.js';

/** The classes whose asynchronous methods must all be called. */
const classes = [
  ...['Conclave', 'Primitives', 'Hold', 'Lock', 'Mutex', 'MultiLock', 'RwLock', 'ReadHold', 'WriteHold'],
  ...['Semaphore', 'Election', 'Leadership', 'Gate', 'DoubleBarrier', 'BarrierEntry', 'CyclicBarrier'],
  ...['CountDownLatch', 'Group', 'Membership', 'Shards', 'LiveValue', 'LiveSettings', 'Counter', 'Ids'],
  ...['RateLimiter', 'Queue', 'Delivery', 'DeadLetters', 'RecipeQueue', 'RecipePriorityQueue'],
];

let documented: DocumentedErrors | undefined;
const docs = (): DocumentedErrors => (documented ??= DocumentedErrors.read());

/** Calls every public method of every primitive, and checks its errors against its doc comment. */
export const everyMethod: Workload = {
  name: 'every-method',
  weight: 2,
  hasOutages: true,
  leavesKeys: ['conclave/queue/q/active/'], // no worker is left to reclaim the job of a lost one
  deniable: ['conclave/session/', 'conclave/did/', 'conclave/'],

  async runRound(context) {
    const use = methodUses[Math.floor(context.random.between(0, methodUses.length))];
    await use?.(callsOf(context), context);
  },

  get sometimes() {
    return classes.flatMap((each) => docs().methodsOf(each));
  },
  reached: ({ entries }) => operationsOf(entries).map(({ call }) => call),

  check: ({ entries }) => docs().check(operationsOf(entries)),
};

function callsOf(context: WorkloadContext): Call {
  return async (target, name, ...args) => {
    const owner = target.constructor.name;
    const method = docs().resolve(owner, name) ?? `${owner}.${name}`;
    const hasSignal = args.some((arg: unknown) => arg instanceof Object && 'signal' in arg);
    const work = (): Promise<unknown> => settle(Reflect.apply(target[name] as () => unknown, target, args));
    try {
      return (await context.call(method, owner, { hasSignal }, work)) as never;
    } catch (error) {
      if (!isConclaveError(error) && !isAbortReason(error)) throw error;
      return undefined;
    }
  };
}

function isAbortReason(error: unknown): boolean {
  return error instanceof Error && error.name === 'Error';
}

/** Awaits a promise, or the first few items of an iterator. */
async function settle(result: unknown): Promise<unknown> {
  if (typeof result !== 'object' || result === null || !(Symbol.asyncIterator in result)) return result;
  const items: unknown[] = [];
  for await (const item of result as AsyncIterable<unknown>) if (items.push(item) === 3) break;
  return items;
}
