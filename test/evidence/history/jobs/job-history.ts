import { InjectedFaults } from '../injected-faults.js';
import { type Change, type Entry, type Note, notesOf, type Operation, operationsOf } from '../record.js';
import { type Timeline, timelineOf, type Transition } from './timeline.js';

/** What the clients of one queue observed, and what etcd stored, indexed for the checkers. */
export class JobHistory {
  readonly timeline: Timeline;
  readonly changes: readonly Change[];
  /** The prefix of the queue's keys. */
  readonly prefix: string;
  readonly operations: readonly Operation[];
  readonly faults: InjectedFaults;
  readonly #notes: readonly Note[];
  readonly #byJob = new Map<string, Transition[]>();
  readonly #byTag = new Map<string, Transition[]>();

  constructor(entries: readonly Entry[], changes: readonly Change[], prefix: string) {
    this.timeline = timelineOf(changes, prefix);
    this.changes = changes;
    this.prefix = prefix;
    this.operations = operationsOf(entries);
    this.faults = new InjectedFaults(entries);
    this.#notes = notesOf(entries);
    for (const transition of this.timeline.transitions) {
      const { id, before, after } = transition;
      append(this.#byJob, id, transition);
      const known = [before.content?.payload.tag, before.nextRun?.payload.tag];
      for (const tag of [after.content?.payload.tag, after.nextRun?.payload.tag])
        if (tag !== undefined && !known.includes(tag)) append(this.#byTag, tag, transition);
    }
  }

  calls(name: string): Operation[] {
    return this.operations.filter(({ call }) => call === name);
  }

  notes(what: string): Note[] {
    return this.#notes.filter((note) => note.what === what);
  }

  transitionsOf(id: string): readonly Transition[] {
    return this.#byJob.get(id) ?? [];
  }

  /** Returns the transitions that brought a value into the queue, as a job or as a pending next run. */
  arrivalsOf(tag: string): readonly Transition[] {
    return this.#byTag.get(tag) ?? [];
  }
}

/** Returns whether a call can have had an effect at this time. A failed call may have had a partial effect. */
export function isInProgress({ invokedAt, returnedAt, outcome }: Operation, at: number): boolean {
  return invokedAt <= at && (outcome !== 'ok' || at <= returnedAt);
}

export function describe({ id, revision, before, after }: Transition): string {
  return `job ${id} (${before.state} -> ${after.state} at revision ${revision})`;
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  lists.set(key, [...(lists.get(key) ?? []), item]);
}
