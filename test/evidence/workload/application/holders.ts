import { type Hold, isConclaveError, type Leadership } from '../../../../src/index.js';
import { checkCallers } from '../../history/invariants/callers.js';
import { randomInt } from '../locking.js';
import { randomTimeoutMs } from '../random-timeout.js';
import type { Workload } from '../workload.js';
import { Application, applicationSettings } from './application.js';
import { type Kind, useLock, useManyLocks, work } from './locks.js';
import { callbackStarts, callOn, releaseUnlessLost, section } from './section.js';

const name = 'application';
const exclusiveCallback = { share: 1, isInCallback: true };

/** Applications that use locks, lead and handle jobs. */
// guarantees.md: one-holder
export const applicationHolders: readonly Workload[] = [
  workloadOf('app-mutex', (app) => lock(app, 'mutex')),
  workloadOf('app-rw-lock', (app) => lock(app, 'rwLock')),
  workloadOf('app-semaphore', (app) => lock(app, 'semaphore')),
  workloadOf('app-multi-lock', (app) => lock(app, 'multiLock')),
  workloadOf('app-election', (app) => (app.withProbability(0.5) ? campaign(app) : lead(app))),
  {
    ...workloadOf('app-queue', handleJobs),
    weight: 10,
    leavesKeys: [`conclave/queue/${name}/`],
  },
];

function workloadOf(workload: string, task: (app: Application) => Promise<void>): Workload {
  return {
    ...applicationSettings,
    name: workload,
    runRound(context) {
      const app =
        context.random.next() < 0.5 ? Application.longLived(context) : Application.shortLived(context);
      return app.run(Array.from({ length: randomInt(context, 1, 3) }, () => () => task(app)));
    },
    sometimes: ['retry', 'callback', 'loss reported', 'close: ok', 'shutdown: ok', 'tryAcquire: ok'],
    check: checkCallers,
  };
}

function lock(app: Application, kind: Kind): Promise<void> {
  return app.withProbability(0.2)
    ? useManyLocks(app, kind)
    : useLock(app, kind, { depth: 0, isInCallback: false });
}

async function campaign(app: Application): Promise<void> {
  const { signal, random } = app.context;
  const leadership = await app.conclave
    .election(name)
    .campaign(app.id, { signal, timeoutMs: randomTimeoutMs(random) });
  try {
    await section(app, leadership, { share: 1, isInCallback: false }, () =>
      actAsLeader(app, leadership, { isInCallback: false }),
    );
  } finally {
    await releaseUnlessLost(app, leadership);
  }
}

function lead(app: Application): Promise<void> {
  const callback = (leadership: Leadership): Promise<void> => {
    callbackStarts(app, leadership);
    return section(app, leadership, exclusiveCallback, () => actAsLeader(app, leadership, exclusiveCallback));
  };
  return forAWhile(app, (options) => app.conclave.election(name).lead(callback, options));
}

async function actAsLeader(
  app: Application,
  leadership: Leadership,
  { isInCallback }: { isInCallback: boolean },
): Promise<void> {
  await work(app, leadership, { depth: 0, isInCallback });
  await callOn(app, leadership, 'proclaim', () => leadership.proclaim('done'));
}

async function handleJobs(app: Application): Promise<void> {
  const queue = app.conclave.queue(name, { keepMs: 0 });
  const handle = (job: Hold): Promise<void> =>
    section(app, job, exclusiveCallback, () => work(app, job, { depth: 0, isInCallback: true }));
  const handleAll = async (jobs: readonly Hold[]): Promise<void> => {
    for (const job of jobs) callbackStarts(app, job);
    const running = jobs.map(handle);
    await Promise.allSettled(running);
    await Promise.all(running);
  };
  await queue.enqueueAll([{ value: 1 }, { value: 2 }]);
  await forAWhile(app, (options) =>
    app.withProbability(0.7)
      ? queue.work((job) => handleAll([job]), {
          ...options,
          concurrency: 2,
          prefetch: randomInt(app.context, 0, 1),
        })
      : queue.workBatches(handleAll, { ...options, concurrency: 2, maxBatchSize: 2, maxWaitMs: 50 }),
  );
}

interface LoopOptions {
  readonly signal: AbortSignal;
  readonly drain: boolean;
  readonly onError: (error: unknown) => void;
}

/** Runs a long-running call, and stops it at a random moment. */
async function forAWhile(app: Application, loop: (options: LoopOptions) => Promise<void>): Promise<void> {
  const { context } = app;
  const stop = new AbortController();
  const unexpected: unknown[] = [];
  const onError = (error: unknown): void => {
    if (!isConclaveError(error) && error !== context.signal.reason) unexpected.push(error);
  };
  void app.track(context.pause(context.random.between(0, 1_500)).then(() => stop.abort()));
  await loop({ signal: stop.signal, drain: app.withProbability(0.5), onError });
  if (unexpected.length > 0) throw unexpected[0];
}
