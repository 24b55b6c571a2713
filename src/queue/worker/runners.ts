import { AsyncResource } from 'node:async_hooks';

export interface RunnerLimits {
  readonly concurrency: number;
  /** The number of runners to keep without a job, as far as `concurrency` allows. */
  readonly spareRunners: number;
}

/** Receives the state of one runner, which starts free. Both methods are idempotent. */
export interface Occupancy {
  readonly markBusy: () => void;
  readonly markFree: () => void;
}

/**
 * Starts the runners of a worker as jobs occupy them, so that an unused `concurrency` costs nothing. Each runner lasts
 * until the worker stops, and this resolves when all have finished.
 */
export function startRunners(
  { concurrency, spareRunners }: RunnerLimits,
  run: (occupancy: Occupancy) => Promise<void>,
): Promise<void> {
  const { promise: allFinished, resolve, reject }: PromiseWithResolvers<void> = Promise.withResolvers();
  let started = 0;
  let finished = 0;
  let busy = 0;
  // A claim marks a runner as busy in the async context of whichever call started the shared consumer.
  const start = AsyncResource.bind((): void => {
    let isBusy = false;
    const markBusy = (): void => {
      if (!isBusy) busy++;
      isBusy = true;
      startSpares();
    };
    const markFree = (): void => {
      if (isBusy) busy--;
      isBusy = false;
    };
    started++;
    run({ markBusy, markFree }).then(() => {
      finished++;
      if (finished === started) resolve();
    }, reject);
  });
  const startSpares = (): void => {
    while (started < Math.min(concurrency, busy + spareRunners)) start();
  };
  startSpares();
  return allFinished;
}
