import { compare, type Compare, get, type GetOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import { type Floors, lanesOf, readFloors } from '../model/floors.js';
import { ifReadable } from '../model/if-readable.js';
import { type NextRun, nextRunIn, type RunningLocation } from '../model/location.js';
import { whenDue } from '../model/target.js';
import type { Transition } from '../model/transition.js';

/** How many values a settlement tries. Producers that are nearer to etcd could make it lose every race. */
const maxValues = 3;
/** The longest delay of a job that keeps losing. The next of those frequent replacements finds it waiting. */
const contendedDelayMs = 1_000;

/**
 * Lets a pending next run replace a job that would be retried or postponed, because its value is out of date.
 * The settlement compares that there is no such run, and reads it only if a comparison fails.
 */
export class PendingReplacement {
  /** The run that the next request enqueues in place of the job. */
  run: NextRun | undefined;
  /** The longest that the job may be delayed if it is not replaced. */
  maxDelayMs: number = Infinity;
  readonly #context: QueueContext;
  readonly #key: string;
  #values = 0;
  /** The job is requeued regardless of the key, which is contended or unreadable. */
  #isIgnored = false;

  constructor(context: QueueContext, id: string) {
    this.#context = context;
    this.#key = context.layout.heldOf(id);
  }

  /** The comparisons for a request that requeues the job with its old value. */
  get isAbsent(): readonly Compare[] {
    return this.run || this.#isIgnored ? [] : [compare.createRevision(this.#key, '=', 0n)];
  }

  get read(): GetOp {
    return get(this.#key);
  }

  /** Checks whether `observe` would change the run. It does not need the value. */
  differsFrom(kv: KeyValue | undefined): boolean {
    return !this.#isIgnored && kv?.modRevision !== this.run?.modRevision;
  }

  /** @param kv the result of `read` @returns whether the run has changed */
  observe(kv: KeyValue | undefined): boolean {
    if (!this.differsFrom(kv)) return false;
    this.#values++;
    const isContended = this.#values > maxValues;
    if (isContended) this.maxDelayMs = contendedDelayMs;
    this.run = isContended ? undefined : ifReadable(() => nextRunIn(kv));
    this.#isIgnored = kv !== undefined && !this.run;
    return true;
  }

  /** Reads the floors that the run needs, because it may have another group or priority than the job. */
  async readFloors(store: Store): Promise<Floors | undefined> {
    return this.run && readFloors(store, lanesOf(this.#context.layout, [this.run.body]));
  }

  /** Returns the transition that replaces the job, if there is a run. */
  transition(from: RunningLocation, floors: Floors | undefined, keepsSlot: boolean): Transition | undefined {
    const { run } = this;
    if (!run || !floors) return undefined;
    const due = whenDue(run, this.#context.client.runtime.wallNow(), floors.at(0));
    const to = due.kind === 'delayed' ? { ...due, keepsSlot } : { ...due, freesSlot: !keepsSlot };
    return { cause: 'yieldToNextRun', from: { ...from, nextRun: run }, to, body: run.body };
  }
}
