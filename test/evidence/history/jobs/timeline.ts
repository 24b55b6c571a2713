import { isDeepStrictEqual } from 'node:util';
import { parseFacts } from '../facts.js';
import type { Change, Violation } from '../record.js';
import { checkLayout } from './layout.js';
import { ListedKeys } from './listed-keys.js';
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
  /** Whether the queue has format 2, in which no job is `grouped`. See `listed-keys.ts`. */
  readonly isListed: boolean;
  /** Sorted by revision. */
  readonly transitions: readonly Transition[];
  /** The revision at which each claim was settled or lost, by the job's id and then by the claim's token. */
  readonly claimEnds: ReadonlyMap<string, ReadonlyMap<number, number>>;
  /** The violations of the key layout, at any revision. */
  readonly violations: readonly Violation[];
  /** The keys of jobs that exist at the end. */
  readonly remaining: readonly StoredKey[];
}

/** The existing keys of a queue in one stored format. Keys lack the queue's prefix. */
export interface QueueKeys {
  /** The keys that name several jobs. */
  readonly shared: readonly StoredKey[];
  /** @returns the ids of the affected jobs */
  apply(change: Change): readonly string[];
  of(id: string): StoredKey[];
  checkJob(id: string, job: Snapshot): Violation[];
  /** Checks the changes that were applied last. */
  checkTransaction?(changes: readonly Change[]): Violation[];
}

export const jobKey: RegExp =
  /^(job|place|cancel|held|delayed|group|ready|active|dead|result|cancelled|ended|slot)\//;

/** Replays etcd's history. @param prefix the prefix of the queue's keys */
export function timelineOf(changes: readonly Change[], prefix: string): Timeline {
  const own = changes
    .filter(({ key }) => key.startsWith(prefix))
    .map((change) => ({ ...change, key: change.key.slice(prefix.length) }));
  const isListed = own.some(({ key }) => key.startsWith('live/'));
  const keys: QueueKeys = isListed ? new ListedKeys(prefix) : new JobKeys();
  const snapshots = new Map<string, Snapshot>();
  const transitions: Transition[] = [];
  const claimEnds = new Map<string, Map<number, number>>();
  const violations: Violation[] = [];
  const lastOf = new Map(changes.map((change) => [change.revision, change]));
  for (const [revision, transaction] of Map.groupBy(own, (change) => change.revision)) {
    const { at } = lastOf.get(revision)!;
    for (const id of new Set(transaction.flatMap((change) => keys.apply(change)))) {
      const before = snapshots.get(id) ?? absent;
      const after = snapshotOf(keys.of(id));
      snapshots.set(id, after);
      if (before.token !== undefined && before.token !== after.token)
        claimEnds.getOrInsert(id, new Map()).set(before.token, revision);
      if (differs(before, after)) transitions.push({ id, revision, at, before, after });
      for (const { rule, what } of keys.checkJob(id, after))
        violations.push({ rule, what: `at revision ${revision}, job ${id} ${what}` });
    }
    for (const { rule, what } of keys.checkTransaction?.(transaction) ?? [])
      violations.push({ rule, what: `at revision ${revision}, ${what}` });
  }
  const remaining = [...snapshots.keys()].flatMap((id) => keys.of(id));
  return { isListed, transitions, claimEnds, violations, remaining: [...remaining, ...keys.shared] };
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

/** The existing keys of a queue in format 1, by the job that they belong to. */
export class JobKeys implements QueueKeys {
  readonly shared: readonly StoredKey[] = [];
  readonly #byJob = new Map<string, Map<string, StoredKey>>();
  readonly #owners = new Map<string, string>();

  of(id: string): StoredKey[] {
    return [...(this.#byJob.get(id)?.values() ?? [])];
  }

  checkJob(id: string, job: Snapshot): Violation[] {
    return checkLayout(this.of(id), job);
  }

  /** @returns the ids of the affected jobs: two if a slot passes from one job to another */
  apply({ type, key, value, createRevision, revision }: Change): string[] {
    if (!jobKey.test(key)) return [];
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
    this.#byJob.set(id, own.set(key, { key, kind, value, json, createRevision, modRevision: revision }));
    this.#owners.set(key, id);
    return [...affected, id];
  }
}
