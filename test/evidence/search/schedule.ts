import type { Trial } from '../simulation/trial.js';

/** The seeds of one workload at one size. */
interface Series extends Omit<Trial, 'seed'> {
  started: number;
  finished: number;
  elapsedMs: number;
}

/**
 * Gives each workload and size an equal share of the time, and consecutive seeds. Equal numbers of seeds would leave
 * nearly all the time to the slowest workloads.
 */
export class Schedule {
  readonly #series: readonly Series[];
  readonly #firstSeed: number;

  constructor(workloads: readonly string[], firstSeed: number) {
    this.#firstSeed = firstSeed;
    this.#series = (['micro', 'full'] as const).flatMap((size) =>
      workloads.map((workload) => ({ workload, size, started: 0, finished: 0, elapsedMs: 0 })),
    );
  }

  /** Returns the next trial, and a function to call with its duration. */
  take(): { trial: Trial; finish: (elapsedMs: number) => void } {
    const series = this.#series.reduce((least, each) => (usedMs(each) < usedMs(least) ? each : least));
    return {
      trial: { workload: series.workload, size: series.size, seed: this.#firstSeed + series.started++ },
      finish: (elapsedMs) => {
        series.finished++;
        series.elapsedMs += elapsedMs;
      },
    };
  }
}

/** Includes an estimate for the running trials. Otherwise all processes would choose the same series. */
function usedMs({ started, finished, elapsedMs }: Series): number {
  return started * (finished === 0 ? 1_000 : elapsedMs / finished);
}
