import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { decodeName } from '../../base/keys.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { decode, type HeldRecord as Dependent, type IfFailed, type NextRunRecord } from '../model/records.js';
import { idIn } from '../model/lane.js';
import type { QueueLayout } from '../model/keys.js';

type HeldRecord = Dependent | (NextRunRecord & { readonly index?: number });

/** A job that waits for others, as it was read. */
export interface HeldJob {
  readonly id: string;
  readonly kv: KeyValue;
  /** undefined if another program has overwritten it: then nobody knows what it waits for. */
  readonly record: HeldRecord | undefined;
  /** The jobs that it waits for, by id. */
  readonly after: ReadonlyMap<string, IfFailed>;
  /** Those of them that have ended so that it waits for them no longer. */
  readonly ended: Set<string>;
}

/** A job was deleted, or its dead letter: that was retried then, or dropped. */
export interface Going {
  readonly revision: bigint;
  readonly wasDead: boolean;
}

/**
 * The jobs of a queue that wait for others, as the store has told of them. Those that a newer version of this library has put are
 * left out: they are left to it.
 */
export class HeldJobs {
  /** The jobs that others wait for, of which is to be found out whether they have ended. */
  readonly toCheck: Set<string> = new Set();
  /** Those of which it is stored what they wait for no longer, though they do not wait any more. */
  readonly leftOver: Set<string> = new Set();
  /** Those that wait for nothing any more. */
  readonly ready: Set<HeldJob> = new Set();
  readonly #layout: QueueLayout;
  readonly #jobs = new Map<string, HeldJob>();
  readonly #dependents = new Map<string, Set<HeldJob>>();
  readonly #goings = new Map<string, Going>();

  /** @param held and `ended`: what stands below these prefixes, read at one revision */
  constructor(layout: QueueLayout, held: readonly KeyValue[], ended: readonly KeyValue[]) {
    this.#layout = layout;
    for (const kv of held) this.#put(kv, new Set());
    for (const { key } of ended) {
      const [id = ''] = toText(key).slice(layout.ended.length).split('/');
      const job = this.#jobs.get(decodeName(id));
      if (job) this.end(job, idIn(toText(key)));
      else this.leftOver.add(decodeName(id));
    }
  }

  isEmpty(): boolean {
    return this.#jobs.size === 0 && this.leftOver.size === 0;
  }

  /** Those that wait for this job. */
  dependentsOf(id: string): readonly HeldJob[] {
    return [...(this.#dependents.get(id) ?? [])].filter(({ ended }) => !ended.has(id));
  }

  /** The job waits no longer for this other one. */
  end(job: HeldJob, other: string): void {
    if (job.after.has(other)) job.ended.add(other);
    if (job.ended.size === job.after.size) this.ready.add(job);
  }

  /** When this job, or its dead letter, has gone last, if that was watched. */
  goingOf(id: string): Going | undefined {
    return this.#goings.get(id);
  }

  /** What has happened to jobs that wait for others. */
  apply(events: readonly StoreEvent[]): void {
    for (const { type, kv } of events) {
      const id = idIn(toText(kv.key));
      const before = this.#jobs.get(id);
      if (type === 'put') {
        this.remove(before);
        this.#put(kv, kv.version > 1n && before ? before.ended : new Set());
      } else if (before) {
        this.remove(before);
        if (before.ended.size > 0) this.leftOver.add(id);
      }
    }
  }

  /** Jobs have ended, or dead letters are gone. @returns whether others wait for one of them */
  applyEnds(revision: bigint, events: readonly StoreEvent[]): boolean {
    let isAwaited = false;
    for (const { kv } of events) {
      const key = toText(kv.key);
      const id = idIn(key);
      if (!this.#dependents.has(id)) continue;
      const isLatest = revision >= (this.#goings.get(id)?.revision ?? 0n);
      if (isLatest) this.#goings.set(id, { revision, wasDead: key.startsWith(this.#layout.dead) });
      this.toCheck.add(id);
      isAwaited = true;
    }
    return isAwaited;
  }

  /** It does not wait any more. */
  remove(job: HeldJob | undefined): void {
    if (!job || this.#jobs.get(job.id) !== job) return;
    this.#jobs.delete(job.id);
    this.ready.delete(job);
    for (const id of job.after.keys()) {
      const dependents = this.#dependents.get(id);
      dependents?.delete(job);
      if (dependents?.size !== 0) continue;
      this.#dependents.delete(id);
      this.#goings.delete(id);
    }
  }

  #put(kv: KeyValue, ended: Set<string>): void {
    const id = idIn(toText(kv.key));
    let record: HeldRecord | undefined;
    try {
      const content = decode(kv);
      record = content && ('after' in content || 'next' in content) ? (content as HeldRecord) : undefined;
    } catch (error) {
      if (!isConclaveError(error, 'CONFLICT')) throw error;
      return;
    }
    const job = { id, kv, record, after: prerequisitesOf(id, record), ended };
    this.#jobs.set(id, job);
    if (ended.size === job.after.size) this.ready.add(job);
    for (const other of job.after.keys()) {
      const dependents = this.#dependents.get(other) ?? new Set();
      this.#dependents.set(other, dependents.add(job));
      this.toCheck.add(other);
    }
  }
}

function prerequisitesOf(id: string, record: HeldRecord | undefined): ReadonlyMap<string, IfFailed> {
  if (!record) return new Map();
  if ('next' in record) return new Map([[id, 'run']]);
  return new Map(record.after.map(({ id: other, ifFailed = 'hold' }) => [other, ifFailed]));
}
