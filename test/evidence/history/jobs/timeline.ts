import { isDeepStrictEqual } from 'node:util';
import { parseFacts } from '../facts.js';
import type { Change, Violation } from '../record.js';
import { checkLayout } from './layout.js';
import { absent, type Snapshot, snapshotOf, type StoredKey } from './snapshot.js';

/** What one transaction did to one job. */
export interface Transition {
  readonly id: string;
  readonly revision: number;
  readonly at: number;
  readonly before: Snapshot;
  readonly after: Snapshot;
}

/** The history of all jobs of a queue. */
export interface Timeline {
  /** Sorted by revision. */
  readonly transitions: readonly Transition[];
  /** The violations of the key layout, at any revision. */
  readonly violations: readonly Violation[];
  /** The keys of jobs that exist at the end. */
  readonly remaining: readonly StoredKey[];
}

export const jobKey: RegExp =
  /^(job|place|cancel|held|delayed|group|ready|active|dead|result|cancelled|ended|slot)\//;

/** Replays etcd's history. @param prefix the prefix of the queue's keys */
export function timelineOf(changes: readonly Change[], prefix: string): Timeline {
  const keys = new JobKeys();
  const snapshots = new Map<string, Snapshot>();
  const transitions: Transition[] = [];
  const violations: Violation[] = [];
  const touched = new Set<string>();
  for (const [i, change] of changes.entries()) {
    const { revision, at } = change;
    const key = change.key.startsWith(prefix) ? change.key.slice(prefix.length) : '';
    if (jobKey.test(key)) for (const id of keys.apply({ ...change, key })) touched.add(id);
    if (changes[i + 1]?.revision === revision) continue;
    for (const id of touched) {
      const before = snapshots.get(id) ?? absent;
      const after = snapshotOf(keys.of(id));
      snapshots.set(id, after);
      if (differs(before, after)) transitions.push({ id, revision, at, before, after });
      for (const { rule, what } of checkLayout(keys.of(id), after))
        violations.push({ rule, what: `at revision ${revision}, job ${id} ${what}` });
    }
    touched.clear();
  }
  return { transitions, violations, remaining: [...snapshots.keys()].flatMap((id) => keys.of(id)) };
}

/** The loss of a claim is not a transition: the job is `running` until maintenance returns it. */
function differs(before: Snapshot, after: Snapshot): boolean {
  const comparable = (job: Snapshot): unknown => ({
    ...job,
    token: undefined,
    record: [job.record.failures, job.record.crashes, job.record.admission],
  });
  return before.key !== after.key || !isDeepStrictEqual(comparable(before), comparable(after));
}

/** The existing keys of a queue, by the job that they belong to. */
export class JobKeys {
  readonly #byJob = new Map<string, Map<string, StoredKey>>();
  readonly #owners = new Map<string, string>();

  of(id: string): StoredKey[] {
    return [...(this.#byJob.get(id)?.values() ?? [])];
  }

  /** @returns the ids of the affected jobs: two if a slot passes from one job to another */
  apply({ type, key, value, createRevision }: Change): string[] {
    const previous = this.#owners.get(key);
    const affected = previous === undefined ? [] : [previous];
    if (previous !== undefined) this.#byJob.get(previous)?.delete(key);
    this.#owners.delete(key);
    if (type === 'delete') return affected;
    const [first = '', second = '', ...rest] = key.split('/').map(decodeURIComponent);
    const kind = first === 'active' && rest.length > 0 ? 'claim' : first;
    const id = kind === 'slot' ? value : ['claim', 'ended'].includes(kind) ? second : (rest.at(-1) ?? second);
    const json = value.startsWith('{') ? parseFacts(value) : {};
    const own = this.#byJob.get(id) ?? new Map<string, StoredKey>();
    this.#byJob.set(id, own.set(key, { key, kind, value, json, createRevision }));
    this.#owners.set(key, id);
    return [...affected, id];
  }
}
