import { afterAll, describe, expect, it } from 'vitest';
import { documentedDeclarations } from './doc-examples.js';
import { Editor } from './editor.js';

/** The names that examples and the programs below may use without declaring them. */
const globals = `
  import type * as C from 'conclave';
  import type * as Testing from 'conclave/testing';
  declare global {
    const z: typeof import('zod').z;
    type Mail = { to: string };
    type Task<Options = object> = (options: Options & { signal: AbortSignal }) => Promise<void>;
    const conclave: C.Conclave, lock: C.Mutex, semaphore: C.Semaphore, hold: C.Hold, election: C.Election,
      gate: C.Gate, latch: C.Latch, cyclicBarrier: C.CyclicBarrier, doubleBarrier: C.DoubleBarrier, group: C.Group,
      config: C.LiveValue<number>, settings: C.LiveSettings<boolean>, counter: C.Counter, ids: C.Ids,
      limiter: C.RateLimiter, queue: C.Queue<Mail>, delivery: C.Delivery<Mail>, signal: AbortSignal,
      tasks: C.TypedQueue<{ mail: C.JobType<Mail> }>, world: Testing.World;
    const callApi: Task, exportCatalog: Task, migrate: Task, pollFeed: Task<{ shard?: number }>,
      saveOrder: Task<{ fencingToken: bigint }>;
    function sendMail(mail: Mail, options: { signal: AbortSignal }): Promise<void>;
    function sendMails(mails: Mail[], options: { signal: AbortSignal }): Promise<void>;
    function charge(options: { idempotencyKey: string }): Promise<string>;
    function wrap<A extends unknown[], R>(f: (...args: A) => R): (...args: A) => R;
  }
`;
const imports = `
  import type * as C from 'conclave';
  import { compare, connect, jobType, prefix, put, type Queue, toText } from 'conclave';
  import { devServer } from 'conclave/testing';
`;

/** Each documented overload of these methods needs an example, as does each method of `Primitives`. */
const mainMethods = {
  Conclave: ['health', 'withSession', 'inNamespace', 'shutdown', 'shutdownOnSignals'],
  Lock: ['acquire', 'tryAcquire', 'run', 'tryRun'],
  Semaphore: ['acquire', 'tryAcquire', 'run', 'tryRun'],
  Hold: ['guard', 'commit'],
  Election: ['campaign', 'lead', 'observe'],
  Gate: ['close', 'wait'],
  CountDownLatch: ['arrive', 'wait'],
  CyclicBarrier: ['wait'],
  DoubleBarrier: ['enter', 'run'],
  Group: ['join', 'watch'],
  Shards: ['run'],
  LiveValue: ['changes', 'update'],
  LiveSettings: ['changes', 'set'],
  Counter: ['add'],
  Ids: ['next'],
  RateLimiter: ['take', 'tryTake'],
  Store: ['put', 'get', 'txn', 'watch'],
  Queue: [
    'enqueue',
    'enqueueAll',
    'enqueueFlow',
    'receive',
    'work',
    'workBatches',
    'schedule',
    'pause',
    'setLimits',
    'get',
    'jobs',
    'cancel',
    'waitFor',
    'events',
  ],
  TypedQueue: ['enqueue', 'work', 'waitFor'],
  DeadLetters: ['list', 'retry'],
  Delivery: ['ack', 'postpone', 'retry', 'step'],
};

const editor = new Editor();
const globalsFile = editor.open(globals);
const open = (code: string): string => editor.open(imports + code);
afterAll(() => editor.close());

describe('the examples in doc comments', () => {
  const declarations = documentedDeclarations();

  it('use only names whose types resolve', () => {
    expect(editor.errors(globalsFile)).toEqual([]);
  });

  it('cover each factory and main method', () => {
    const factories = declarations.filter(({ owner }) => owner === 'Primitives').map(({ name }) => name);
    const missing = Object.entries({ ...mainMethods, Primitives: factories }).flatMap(([owner, names]) =>
      names.flatMap((name) => {
        const overloads = declarations.filter((each) => each.owner === owner && each.name === name);
        const isCovered = overloads.length > 0 && overloads.every(({ examples }) => examples.length > 0);
        return isCovered ? [] : `${owner}.${name}`;
      }),
    );
    expect(factories).toContain('mutex');
    expect(missing).toEqual([]);
  });

  for (const { owner, name, examples } of declarations) {
    for (const code of examples) {
      const file = open(code);
      it(`${owner} ${name}: is short, compiles, and appears in the hover of its own call`, () => {
        expect(code.split('\n').length).toBeLessThanOrEqual(6);
        expect(editor.errors(file)).toEqual([]);
        expect(editor.hover(file, name).example.replaceAll('\r\n', '\n')).toContain(code);
      });
    }
  }
});

describe('the hover', () => {
  for (const [call, name, subject] of [
    ["connect('memory:')", 'connect', 'etcd'],
    ["conclave.queue('m')", 'queue', 'worker'],
    ["conclave.config('c')", 'config', 'configuration'],
    ["conclave.settings('s')", 'settings', 'settings'],
    ["conclave.queue('m').schedule('s', '* * * * *')", 'schedule', 'cron'],
    ["(queue as Queue<Mail> | Queue<number>).get('a')", 'get', 'outcome'],
  ] as const) {
    const file = open(call);
    it(`of ${call} explains it, with an example`, () => {
      const { summary, example } = editor.hover(file, name);
      expect(summary).toContain(subject);
      expect(summary).not.toMatch(/infer|signature|overload/);
      expect(example).toContain(name);
    });
  }

  for (const [object, name, type] of [
    ['conclave', 'mutex', 'NameOrPath'],
    ['conclave', 'forceRelease', 'WaitQueueKind'],
    ['conclave.store', 'get', 'WithHeader'],
    ['conclave.store.auth', 'enable', 'AdminResult'],
    ['C.Conclave', 'over', 'CustomTransportOptions'],
  ] as const) {
    const file = open(`${object}.${name}()`);
    it(`of ${object}.${name} shows ${type}`, () => {
      expect(editor.hover(file, name).signature).toContain(type);
    });
  }
});

describe('the compiler error', () => {
  for (const [call, words] of [
    ["queue.schedule('s', '* * * * *')", ['job value']],
    ["queue.schedule('s', JSON.parse(''))", ['job value']],
    ["tasks.schedule('s', { everyMs: 1_000 })", ['job value']],
    ["conclave.queue('m').schedule('s', { everyMS: 1_000 })", ["'everyMs'"]],
    ["queue.jobs({ state: 'failed' })", ['"dead"', '"completed"', '"cancelled"', '"waiting"']],
    ["queue.jobs({ state: 'dead', limt: 1 })", ["'limt'"]],
    ["(options?: { state: 'dead' }): Promise<C.JobPage> => queue.jobs(options)", ['unknown']],
    ["queue.pause({ grup: 'a' })", ["'grup'", "'group'"]],
    ["queue.get('a', { detials: true })", ["'detials'"]],
    ["queue.pause('tenant-7')", ['PauseOptions']],
    ['queue.pause(5_000)', ['PauseOptions']],
  ] as const) {
    const file = open(call);
    it(`for ${call} mentions ${words.join(', ')}`, () => {
      for (const word of words) expect(editor.errors(file).join()).toContain(word);
    });
  }
});

describe('a method with a hidden overload', () => {
  for (const [use, code] of Object.entries({
    'accepts its own Parameters': `
      (...args: Parameters<Queue['cancel']>) => queue.cancel(...args);
      (...args: Parameters<Queue['jobs']>) => queue.jobs(...args);`,
    'takes type arguments without a call': `
      declare const untyped: Queue;
      declare const page: Awaited<ReturnType<typeof untyped.jobs<'dead'>>>;
      const diedAt: Date | undefined = page.jobs[0]?.diedAt;`,
    'can be mocked': `
      const schedulers: (Pick<Queue<Mail>, 'schedule'> & { calls: string[] })[] = [
        { calls: [], schedule: (name: 'digest', when: C.Timing) => Promise.reject(new Error(name, { cause: when })) },
        { calls: [], schedule(name) { return Promise.reject(this.calls.push(name)); } },
      ];
      const mock: Pick<Queue, 'unschedule' | 'pause'> = {
        unschedule: async (name) => name.length > 0,
        pause: async () => {},
      };`,
    'can be called on a generic queue': `
      <T,>(generic: Queue<T>) => generic.schedule('s', '* * * * *');
      <T extends C.JobTypes>(generic: C.TypedQueue<T>) => generic.schedule('s', '* * * * *' as never);`,
    'can be called on a union': `
      (lock as C.Mutex | C.Semaphore).inspect();
      (group as C.Group | C.Group<number>).members();
      const either = queue as Queue<Mail> | Queue<number>;
      either.pause({ group: 'a' });
      either.jobs({ limit: 1 });
      either.deadLetters.list();`,
  })) {
    const file = open(code);
    it(use, () => {
      expect(editor.errors(file)).toEqual([]);
    });
  }
});
