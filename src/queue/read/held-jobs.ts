import { toText } from '../../base/bytes.js';
import type { QueueLayout } from '../model/keys.js';
import { idIn } from '../model/lane.js';
import { waitingAt } from '../model/location.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import { type DatedKey, firstKeys } from './job-keys.js';
import { tryDecode } from './try-decode.js';
import { VersionCache } from '../../store/read/version-cache.js';

/** The number of held jobs per queue whose dependencies are read. */
const maxHeldJobs = 1_000;

/** A job that is waiting for other jobs. */
export interface HeldJob {
  readonly id: string;
  /** `isRequired` means that the job stays held if this dependency is dead-lettered. */
  readonly after: readonly { readonly id: string; readonly isRequired: boolean }[];
}

/** The held jobs that cannot run until a dead letter is retried. */
export interface BlockedJobs {
  readonly ids: readonly string[];
  /** The dead letters that they wait for. */
  readonly deadIds: readonly string[];
}

/** Reads the dependencies of the first held jobs of a queue, once per job. */
export class HeldJobs {
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #jobs = new VersionCache((kv) => heldJobOf(this.#layout, kv));

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  /** @throws the same errors as `Store.get` */
  async read(signal?: AbortSignal): Promise<readonly HeldJob[]> {
    const kvs = await firstKeys(this.#store, this.#layout.held, { limit: maxHeldJobs, signal });
    await this.#jobs.load(this.#store, kvs, signal);
    return kvs.flatMap((kv) => this.#jobs.get(kv) ?? []);
  }
}

function heldJobOf(layout: QueueLayout, kv: KeyValue): HeldJob {
  const key = toText(kv.key);
  const after = tryDecode(() =>
    waitingAt(layout, key, kv)?.record.after?.map(({ id, ifFailed = 'hold' }) => ({
      id,
      isRequired: ifFailed === 'hold',
    })),
  );
  return { id: idIn(key), after: after ?? [] };
}

/** Finds the jobs that depend on a dead letter, directly or through other held jobs. */
export function blockedJobsIn(jobs: readonly HeldJob[], dead: readonly DatedKey[]): BlockedJobs | undefined {
  if (jobs.length === 0) return undefined;
  const dependents = new Map<string, { readonly id: string; readonly isRequired: boolean }[]>();
  for (const { id, after } of jobs)
    for (const { id: dependency, isRequired } of after)
      dependents.getOrInsert(dependency, []).push({ id, isRequired });
  const blockedBy = (id: string): readonly string[] =>
    (dependents.get(id) ?? []).filter(({ isRequired }) => isRequired).map((job) => job.id);
  const deadIds = dead.map(({ key }) => idIn(key)).filter((id) => blockedBy(id).length > 0);
  const ids = new Set(deadIds.flatMap(blockedBy));
  for (const blocked of ids) for (const { id } of dependents.get(blocked) ?? []) ids.add(id);
  return ids.size === 0 ? undefined : { ids: [...ids], deadIds };
}
