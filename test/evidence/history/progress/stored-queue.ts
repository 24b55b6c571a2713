import { ListedKeys } from '../jobs/listed-keys.js';
import { isUnfinished, snapshotOf, type StoredKey } from '../jobs/snapshot.js';
import { JobKeys, type QueueKeys } from '../jobs/timeline.js';
import type { Change } from '../record.js';
import type { Job } from './may-start.js';

export interface StoredJob extends Job {
  readonly crashes: number;
  /** When a running job was claimed. */
  readonly since?: number | undefined;
  /** The process that claimed a running job. */
  readonly holder?: string | undefined;
  /** The fencing token of its claim, while that exists. */
  readonly token?: number | undefined;
}

interface StoredSchedule {
  readonly timing: { readonly everyMs: number };
  readonly since: number;
  readonly upTo: number;
  readonly job: { readonly group?: string };
}

/** Replays etcd's history of one queue, without the library's decoders. */
export class StoredQueue {
  readonly unfinished: Map<string, StoredJob> = new Map();
  readonly completed: Set<string> = new Set();
  readonly #keys: QueueKeys;
  readonly #changedIds: ReadonlySet<string>;

  constructor(
    prefix: string,
    { changedIds, isListed }: { readonly changedIds: ReadonlySet<string>; readonly isListed?: boolean },
  ) {
    this.#keys = isListed ? new ListedKeys(prefix) : new JobKeys();
    this.#changedIds = changedIds;
  }

  /** @param change has a key without the queue's prefix */
  apply(change: Change): void {
    const { key, type, value } = change;
    if (key.startsWith('schedule/')) this.#set(key, type === 'put' ? nextOccurrence(value) : undefined);
    else
      for (const id of this.#keys.apply(change))
        this.#set(id, jobOf(this.#keys.of(id), { wasChanged: this.#changedIds.has(id) }));
  }

  #set(id: string, job: StoredJob | 'completed' | undefined): void {
    if (job === 'completed') this.completed.add(id);
    else this.completed.delete(id);
    if (typeof job === 'object') this.unfinished.set(id, job);
    else this.unfinished.delete(id);
  }
}

function jobOf(
  keys: readonly StoredKey[],
  { wasChanged }: { readonly wasChanged: boolean },
): StoredJob | 'completed' | undefined {
  const snapshot = snapshotOf(keys);
  const { state, key = '', content, nextRun, record, token } = snapshot;
  const heldUntil = keys.find(({ kind }) => kind === 'held')?.json.runAt ?? 0;
  if (!isUnfinished(snapshot)) {
    if (nextRun) return newJob('held', heldUntil, nextRun.options);
    return state === 'completed' ? state : undefined;
  }
  // A delay that the library imposes after a lost worker is a wait like any other.
  const isDelayed = state === 'delayed' && (record.because !== 'crashed' || wasChanged);
  const delayedUntil = isDelayed ? parseInt(key.slice('delayed/'.length).slice(0, 16), 16) : 0;
  return {
    ...newJob(state, state === 'held' ? heldUntil : delayedUntil, content?.options),
    hasGroupSlot: state === 'running' || keys.some(({ kind }) => kind === 'slot'),
    after: state === 'held' ? (record.after ?? []) : [],
    crashes: record.crashes ?? 0,
    since: record.since,
    holder: record.holder?.name,
    token,
  };
}

function nextOccurrence(value: string): StoredJob {
  const { timing, since, upTo, job } = JSON.parse(value) as StoredSchedule;
  const count = Math.floor((upTo - since) / timing.everyMs) + 1;
  return newJob('scheduled', since + count * timing.everyMs, job);
}

function newJob(
  state: Job['state'],
  dueAt: number,
  { group, expiresAt = Infinity }: { readonly group?: string; readonly expiresAt?: number } = {},
): StoredJob {
  return { state, dueAt, expiresAt, group, hasGroupSlot: false, after: [], crashes: 0 };
}
