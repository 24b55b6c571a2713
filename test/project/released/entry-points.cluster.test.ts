import { beforeAll, describe, expect, it } from 'vitest';
import { isFullSize } from '../../support/full-size.js';
import { compileErrors } from './compile.js';
import { Declarations } from './declarations.js';
import { everyUse } from './every-use.js';
import { missingFrom } from './fields.js';
import { current, oldest, type Package, releasesSince, sampleOfReleases } from './released.js';

// Uses that the release itself rejects while the types of the queue are type parameters.
const genericQueueUses = [
  // An earlier overload matches, whose result is a conditional type.
  /^Queue: takes<Promise<JobEnd<Expected>>>\(it\.waitFor(\.bind\(null\))?<Expected>/,
  // The generated value has only `type`, because its other fields are unknown.
  /^TypedQueue: takes<Parameters<typeof it\.enqueue>>/,
];

const exceptions: Readonly<Record<string, readonly RegExp[]>> = {
  // Uses that eed2243 already rejected. No signature accepts both them and what that release added.
  '493d73e': [
    // Only a wrapper of a single signature takes type arguments. An overload deprecates non-JSON results.
    /wrap\(it\.waitFor\)<Result>/,
    // A third argument is another error code, so a callback cannot ignore it.
    /^isConclaveError: .*, extra: /,
  ],
  '26dedad': genericQueueUses,
  '6248ebd': genericQueueUses,
  '12a7474': [
    ...genericQueueUses,
    // The release itself rejects this callback, whose parameter is a conditional type while `IsInferred` is unresolved.
    /^(Typed)?Queue: .*, extra: unknown\) => unknown>\(it\.jobs\.bind\(null\)\);\n[^]*true extends IsInferred/,
  ],
};

const programs = new Map<Package, string>();

function programOf(release: Package): string {
  if (!programs.has(release)) programs.set(release, everyUse(new Declarations(release)));
  return programs.get(release)!;
}

describe.each(releasesSince())('the entry points of %s', (_, release) => {
  it.each([...release.entryPoints.keys()])('%s keeps its runtime exports', (entryPoint) => {
    const exportsOf = (library: Package): string[] =>
      Object.entries(library.load(entryPoint)).map(([name, value]) => `${name}:${typeof value}`);
    expect(exportsOf(release)).not.toEqual([]);
    expect(missingFrom(exportsOf(current), exportsOf(release))).toEqual([]);
  });
});

const tested = isFullSize ? releasesSince() : sampleOfReleases();

describe.each(tested)('the declarations of %s', (commit, release) => {
  it('a program that uses all their types, members, arguments and options still compiles', () => {
    const errors = compileErrors(programOf(release), current.folder);
    expect(errors.filter((error) => !exceptions[commit]?.some((each) => each.test(error)))).toEqual([]);
  });
});

it('a method whose signature differs between releases accepts the uses of each, and rejects invalid options', () => {
  const program = `import type { AckOptions, Conclave, Delivery, Queue } from 'conclave';
    declare const queue: Queue;
    void ['a'].map(queue.cancel.bind(queue));
    void queue.cancel(1, { signal: AbortSignal.abort() });
    // @ts-expect-error
    void queue.cancel('a', 5_000);

    declare const delivery: Delivery;
    const optionsOf = (...args: Parameters<Delivery['ack']>): AckOptions | undefined => args[1];
    // @ts-expect-error
    void delivery.ack(1, { nxet: [] });

    declare const end: Awaited<ReturnType<Queue['waitFor']>>;
    const result: number | undefined = end.state === 'completed' ? end.result : 0;
    declare const config: ReturnType<Conclave['config']>;
    const limit: number = config.current;`;
  expect(compileErrors(program, current.folder)).toEqual([]);
});

it('the compiler names a misspelled option first, even if the method has overloads', () => {
  const calls = [
    "conclave.queue('a', { keepMs: 0, atempts: 1 })",
    "conclave.queue('a', { schema, atempts: 1 })",
    "conclave.queue('a', { types, atempts: 1 })",
    "conclave.queue('a').work(() => {}, { atempts: 1 })",
    "conclave.queue('a', { types }).work({ mail() {} }, { atempts: 1 })",
    "conclave.queue('a', { types }).work(new URL('file:///a'), { atempts: 1 })",
    "conclave.config('a', { schema, atempts: 1 })",
  ];
  const program = `import { type Conclave, jobType, type StandardSchema } from 'conclave';
    declare const conclave: Conclave, schema: StandardSchema;
    const types = { mail: jobType() };
    ${calls.join(';\n')}`;
  const firstReasons = compileErrors(program, current.folder).map((error) => error.split('\n')[3]);
  expect(firstReasons).toEqual(
    calls.map(() => expect.stringContaining("'atempts' does not exist") as string),
  );
});

/** An edit to the declarations of a type, which replaces `from` with `to` in a file. */
type Change = readonly [description: string, type: string, file: string, from: string, to: string];

describe('the generated program', () => {
  const losses: readonly Change[] = [
    ['a name', 'import', 'index', 'CyclicBarrier, Trip', 'CyclicBarrier'],
    ['a name at run time', 'FailJob', 'index', 'FailJob', 'type FailJob'],
    ['an option', 'WaitOptions', 'base/wait', 'readonly timeoutMs?: number | undefined;', ''],
    ['an option that is declared inline', 'Conclave', 'conclave', 'readonly ttlMs?: number;', ''],
    ['an option of that type', 'SemaphoreOptions', 'lock/semaphore', 'limit?: number', 'limit?: bigint'],
    ['the ability to omit an option', 'CloseGateOptions', 'barrier/gate', 'whileAlive?', 'whileAlive'],
    ['an argument of that type', 'Counter', 'counter/counter', 'amount?: bigint | number', 'amount?: bigint'],
    ['the ability to omit an argument', 'CountDownLatch', 'barrier/latch', 'id?: string', 'id: string'],
    ['its use as a callback', 'Election', 'election/election', 'leader()', 'leader(name?: string)'],
    [
      'the parameters of its last overload',
      'Semaphore',
      'lock/semaphore',
      'resize(limit: number): Promise<void>;',
      'resize(limit: number): Promise<void>; resize(): Promise<void>;',
    ],
    [
      'the result of its last overload',
      'Mutex',
      'lock/mutex',
      'inspect(): Promise<MutexState>;',
      'inspect(): Promise<MutexState>; inspect(): Promise<never>;',
    ],
    [
      'its use as a wrapped callback',
      'RwLock',
      'lock/rw-lock',
      'inspect()',
      'inspect(): Promise<RwLockState>; inspect(options?: object)',
    ],
    ['a method', 'Gate', 'barrier/gate', 'open(): Promise<void>;', ''],
    ['a field', 'Roll', 'membership/roll', 'readonly revision: bigint;', ''],
    [
      'a result that is always present',
      'Ids',
      'counter/ids',
      'Promise<bigint>',
      'Promise<bigint | undefined>',
    ],
    ['a word', 'LineKind', 'session/line-kinds', " | 'election'", ''],
    ['a kind', 'JobHappening', 'queue/happenings', "kind: 'returned'", "kind: 'back'"],
    ['what it inherits', 'MultiLock', 'lock/multi-lock', 'inspect()', 'run(name: string): void; inspect()'],
  ];
  const gains: readonly Change[] = [
    ['an alias', 'Backoff', 'queue/job', 'interface Backoff {', 'type Backoff = Pauses; interface Pauses {'],
    ['an option', 'RetryOptions', 'queue/delivery', 'delayMs?: number;', 'delayMs?: number; why?: string;'],
    [
      'an argument',
      'DeadLetters',
      'queue/dead-letters',
      'retryAll()',
      'retryAll(group?: string): Promise<number>; retryAll()',
    ],
    [
      'a field',
      'QueueState',
      'queue/inspect',
      'readonly dead: number;',
      'readonly dead: number; late: number;',
    ],
    ['a word', 'DeadReason', 'queue/moves', "DeadReason = 'failed'", "DeadReason = 'tired' | 'failed'"],
  ];
  let errors: readonly string[];

  beforeAll(() => {
    errors = compileErrors(programOf(oldest), oldest.folder, (path, text) => {
      const changes = [...losses, ...gains].filter(([, , file]) => path.endsWith(`/dist/${file}.d.ts`));
      for (const [, , , from] of changes) expect(text).toContain(from);
      return changes.reduce((changed, [, , , from, to]) => changed.replace(from, to), text);
    });
  });

  it.each(losses)('does not compile if the package loses %s (%s)', (_, type) => {
    expect(errors.filter((each) => each.startsWith(`${type}: `))).not.toEqual([]);
  });

  it.each(gains)('compiles if the package gains %s (%s)', (_, type) => {
    expect(errors.filter((each) => each.startsWith(`${type}: `))).toEqual([]);
  });
});
