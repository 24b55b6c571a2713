import { checkJson } from '../../base/json.js';
import type { JobBody, Step } from '../model/records.js';

/**
 * The steps of a job whose results are kept with its body: that outlives the attempt, and goes with the job, also if an older
 * version of this library ends it.
 */
export class Steps {
  #kept: Readonly<Record<string, Step>>;
  readonly #keep: (steps: Readonly<Record<string, Step>>) => Promise<void>;
  readonly #running = new Map<string, Promise<unknown>>();
  /** One after the other: each writes all. */
  #keeping: Promise<void> = Promise.resolve();

  constructor({ steps = {} }: JobBody, keep: (steps: Readonly<Record<string, Step>>) => Promise<void>) {
    this.#kept = steps;
    this.#keep = keep;
  }

  /** The result of a step that was done in an earlier attempt, or has begun in this one; otherwise does it. */
  run(name: string, work: () => unknown): Promise<unknown> {
    const running = this.#running.get(name) ?? this.#run(name, work);
    this.#running.set(name, running);
    running.catch(() => this.#running.delete(name)); // it may be tried again in this attempt
    return running;
  }

  async #run(name: string, work: () => unknown): Promise<unknown> {
    const before = Object.hasOwn(this.#kept, name) ? this.#kept[name] : undefined;
    if (before) return before.result;
    const { problem, ...step } = stepOf(name, await work());
    const keeping = this.#keeping.then(async () => {
      const steps = { ...this.#kept, [name]: step };
      await this.#keep(steps);
      this.#kept = steps;
    });
    this.#keeping = keeping.catch(() => {});
    await keeping;
    if (problem) throw problem;
    return step.result;
  }
}

/**
 * With a copy of the result: this attempt gets what a later one would. If JSON cannot carry it, the step is done all the same,
 * and is not to be done again.
 */
function stepOf(name: string, result: unknown): Step & { readonly problem?: Error } {
  if (result === undefined) return {};
  try {
    return { result: JSON.parse(JSON.stringify(checkJson(result))) as unknown };
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    const text = `step ${JSON.stringify(name)} completed, but its result cannot be stored for later attempts`;
    return { problem: new TypeError(`${text}: ${why}`, { cause }) };
  }
}
