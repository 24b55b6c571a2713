import {
  type Hold,
  type Lock,
  type LockOptions,
  put,
  type ReadHold,
  type WriteHold,
} from '../../../../src/index.js';
import { holdFacts, randomInt } from '../locking.js';
import { randomTimeoutMs } from '../random-timeout.js';
import type { Application } from './application.js';
import { assertNotLost, callbackStarts, callOn, releaseUnlessLost, section, type Use } from './section.js';

export type Kind = 'mutex' | 'rwLock' | 'semaphore' | 'multiLock';

/** Where a task is when it acquires a lock. */
export interface Scope {
  /** The number of enclosing critical sections. Each depth has its own names, so tasks cannot deadlock. */
  readonly depth: number;
  readonly isInCallback: boolean;
}

export interface Target {
  readonly lock: Pick<Lock<Hold>, 'acquire' | 'tryAcquire' | 'run' | 'tryRun'>;
  /** The key prefixes of its tickets, relative to the namespace. */
  readonly prefixes: readonly string[];
  readonly share: number;
}

const kinds: readonly Kind[] = ['mutex', 'rwLock', 'semaphore', 'multiLock'];
/** Small enough for all readers of a run, and a power of two, so that sums are exact. */
export const readerShare: number = 2 ** -10;

/** Creates a lock of this kind, with those of the options that the kind supports. */
export function targetOf(
  app: Application,
  kind: Kind,
  { name, ...options }: LockOptions & { readonly name: string },
): Target {
  const { conclave } = app;
  switch (kind) {
    case 'mutex':
      return { lock: conclave.mutex(name, options), prefixes: [`lock/${name}/`], share: 1 };
    case 'rwLock': {
      const { read, write } = conclave.rwLock(name, { reentrant: options.reentrant });
      const prefixes = [`rw/${name}/`];
      return app.withProbability(0.5)
        ? { lock: read, prefixes, share: readerShare }
        : { lock: write, prefixes, share: 1 };
    }
    case 'semaphore':
      return {
        lock: conclave.semaphore(name, { limit: 2 }),
        prefixes: [`semaphore/${name}/t/`],
        share: 1 / 2,
      };
    case 'multiLock': {
      const names = [name, `${name}-${randomInt(app.context, 0, 1)}`];
      return {
        lock: conclave.multiLock(names, options),
        prefixes: names.map((each) => `lock/${each}/`),
        share: 1,
      };
    }
  }
}

/** Runs one critical section under a lock, with `run`, `acquire` or `tryAcquire`. */
export function useLock(app: Application, kind: Kind, { depth, isInCallback }: Scope): Promise<void> {
  const { random, signal } = app.context;
  const name = `depth${depth}-${randomInt(app.context, 0, 1)}`;
  const { lock, prefixes, share } = targetOf(app, kind, { name });
  const wait = { signal, timeoutMs: randomTimeoutMs(random) };
  const enter = (hold: Hold, use: Use): Promise<void> =>
    section(app, hold, use, async () => {
      await work(app, hold, { ...use, depth });
      if (app.withProbability(0.03)) await forceRelease(app, hold, { kind, name });
    });
  const callback = (hold: Hold): Promise<void> => {
    callbackStarts(app, hold);
    return enter(hold, { share, isInCallback: true });
  };
  return app.call('use', { prefixes }, async () => {
    if (app.withProbability(0.4)) return lock.run(callback, wait);
    let hold = await (app.withProbability(0.6)
      ? lock.acquire(wait)
      : app.call(
          'tryAcquire',
          { prefixes },
          () => lock.tryAcquire(),
          (held) => ({ isTaken: !held }),
        ));
    if (!hold) return;
    try {
      await enter(hold, { share, isInCallback });
      const next = await changeMode(app, hold);
      if (next) await enter((hold = next), { share: share === 1 ? readerShare : 1, isInCallback });
    } finally {
      await releaseUnlessLost(app, hold);
    }
  });
}

/** Runs a synchronous callback under each of several uncontended locks, which etcd grants together. */
export async function useManyLocks(app: Application, kind: Kind): Promise<void> {
  const { name, signal } = app.context;
  const callback = (hold: Hold): void => {
    callbackStarts(app, hold);
    app.sometimesCompute();
  };
  const run = (i: number): Promise<void> =>
    targetOf(app, kind, { name: `${name}-${i}` }).lock.run(callback, { signal });
  await Promise.all([0, 1, 2, 3].map((i) => app.track(run(i))));
}

/** The body of a critical section. It computes, writes, acquires another lock, and may close the client. */
export async function work(app: Application, hold: Hold | undefined, scope: Scope): Promise<void> {
  app.sometimesCompute();
  await app.pauseBriefly();
  if (hold && app.withProbability(0.4))
    await callOn(app, hold, 'commit', () => hold.commit([put('app/data', '')]));
  if (hold && app.withProbability(0.1)) await assertNotLost(app, hold);
  if (scope.depth < 2 && app.withProbability(scope.depth === 0 ? 0.6 : 0.1)) {
    const kind = app.withProbability(0.5) ? kinds[randomInt(app.context, 0, kinds.length - 1)] : undefined;
    await useLock(app, kind ?? 'mutex', { ...scope, depth: scope.depth + 1 });
  }
  if (app.withProbability(0.05)) await app.stop().then(() => app.pauseBriefly());
}

/** Sometimes upgrades a reader or downgrades a writer. */
export async function changeMode(
  app: Application,
  hold: Hold | ReadHold | WriteHold,
): Promise<Hold | undefined> {
  if (app.withProbability(0.5)) return undefined;
  if ('downgrade' in hold) return callOn(app, hold, 'downgrade', () => hold.downgrade());
  return 'tryUpgrade' in hold ? callOn(app, hold, 'tryUpgrade', () => hold.tryUpgrade()) : undefined;
}

/** Acts as an operator who removes a holder while it is working. */
async function forceRelease(
  app: Application,
  hold: Hold,
  { kind, name }: { kind: Kind; name: string },
): Promise<void> {
  const options = { ticket: hold.key, fencingToken: hold.fencingToken };
  await app.call('forceRelease', holdFacts(hold), () =>
    app.context.conclave.forceRelease(kind === 'multiLock' ? 'mutex' : kind, name, options),
  );
  await app.pauseBriefly();
}
