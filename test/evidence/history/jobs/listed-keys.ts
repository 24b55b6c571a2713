/**
 * Replays the keys of queue format 2, and presents each job as the keys that `snapshotOf` decodes. A job that is offered
 * or waits in its group is `ready`, because a dispatcher moves jobs between those lists and runs in any order. A delayed
 * job that blocks its group has a `slot`.
 */
import { parseFacts } from '../facts.js';
import type { Change, Facts, Violation } from '../record.js';
import { checkCounters, checkListedJob, type ListedJob, type ListEntry } from './list-layout.js';
import type { StoredKey } from './snapshot.js';
import { listedName, listIn, listKeyOf, namesIn } from './stretches.js';
import type { QueueKeys } from './timeline.js';

/** The keys whose second segment is the name of a job. */
const ownKey = /^(job|place|record|progress|cancel|held|next-run|dead|result|cancelled|ended)\//;
export const listKey: RegExp = /^live\/(ready|group|delayed|assigned)\//;

export class ListedKeys implements QueueKeys {
  readonly #prefix: string;
  /** By the id of the job, and then by the key. */
  readonly #own = new Map<string, Map<string, StoredKey>>();
  /** By the key of the list. */
  readonly #lists = new Map<string, readonly ListEntry[]>();
  /** By `listedName`. */
  readonly #entries = new Map<string, Set<ListEntry>>();
  readonly #ids = new Map<string, string>();
  /** The other keys in `live/`. */
  readonly #live = new Set<string>();

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  apply(change: Change): string[] {
    const { key, type } = change;
    if (ownKey.test(key)) return [this.#applyToJob(change)];
    if (listKey.test(key)) return this.#idsIn(this.#applyToList(change));
    if (!key.startsWith('live/')) return [];
    if (type === 'put') this.#live.add(key);
    else this.#live.delete(key);
    if (type === 'put' || !key.startsWith('live/worker/')) return [];
    return this.#idsIn([...this.#lists.values()].flat().filter(({ worker }) => worker === key));
  }

  of(id: string): StoredKey[] {
    const job = this.#jobOf(id);
    return [...job.keys, ...job.entries.flatMap((entry) => this.#keysFor(entry, job))];
  }

  checkJob(id: string): Violation[] {
    return checkListedJob(this.#jobOf(id), this.#prefix);
  }

  checkTransaction(changes: readonly Change[]): Violation[] {
    const misplaced = changes.flatMap(({ key }) => this.#lists.get(key)?.find(isMisplaced) ?? []);
    return [
      ...checkCounters(changes, { hasArrivals: this.#live.has('live/arrivals') }),
      ...misplaced.map(({ key }) => ({ rule: 'layout', what: `${key} has a stretch of another list` })),
    ];
  }

  get shared(): StoredKey[] {
    return [...this.#lists.keys()].map((key) => storedKey(key, 'list', {}));
  }

  /** @returns the job's id */
  #applyToJob({ type, key, value, createRevision, revision }: Change): string {
    const [kind = '', name = ''] = key.split('/');
    const id = decodeURIComponent(name.replace('=', ''));
    const own = this.#own.getOrInsertComputed(id, () => new Map());
    const json = value.startsWith('{') ? parseFacts(value) : {};
    if (type === 'delete') own.delete(key);
    else own.set(key, { key, kind, value, json, createRevision, modRevision: revision });
    if (type === 'put' && kind === 'job') this.#ids.set(listedName(name, createRevision), id);
    return id;
  }

  /** @returns the old and the new entries */
  #applyToList({ key, value, createRevision }: Change): ListEntry[] {
    const { stretches, by } = listIn(value);
    const [, name] = /^live\/assigned\/([^/]+)\/run\//.exec(key) ?? [];
    const list = { key, createRevision, by, worker: name && `live/worker/${name}` };
    const before = this.#lists.get(key) ?? [];
    const after = stretches.flatMap((stretch) =>
      namesIn(stretch).map((each) => ({
        ...list,
        stretch,
        job: listedName(each, stretch.born ?? createRevision),
      })),
    );
    for (const entry of before) this.#entries.get(entry.job)?.delete(entry);
    for (const entry of after) this.#entries.getOrInsertComputed(entry.job, () => new Set()).add(entry);
    if (after.length > 0) this.#lists.set(key, after);
    else this.#lists.delete(key);
    return [...before, ...after];
  }

  #idsIn(entries: readonly ListEntry[]): string[] {
    return entries.flatMap(({ job }) => this.#ids.get(job) ?? []);
  }

  #jobOf(id: string): ListedJob {
    const keys = [...(this.#own.get(id)?.values() ?? [])];
    const body = keys.find(({ kind }) => kind === 'job');
    const name = body?.key.slice('job/'.length) ?? '';
    const born = body?.createRevision ?? 0;
    const find = (kind: string): StoredKey | undefined =>
      keys.find(({ key }) => key === `${kind}/${name}/${born.toString(16).padStart(12, '0')}`);
    const entries = [...(this.#entries.get(listedName(name, born)) ?? [])];
    const unlisted = keys.filter(({ key }) => {
      const [, owner, revision = ''] = /^(?:place|record)\/(.+)\/(.+)/.exec(key) ?? [];
      return (
        owner !== undefined && !this.#entries.get(listedName(owner, Number.parseInt(revision, 16)))?.size
      );
    });
    return { keys, body, entries, pointer: find('place'), record: find('record'), unlisted };
  }

  #keysFor({ stretch, worker, by, createRevision }: ListEntry, { body, record }: ListedJob): StoredKey[] {
    const fresh = { failures: 0, crashes: 0, ...(body?.json.isRetried && { because: 'retried' }) };
    const json = record ? parseFacts(record.value) : fresh;
    const { dueAt, lost, isFirst, group } = stretch;
    if (worker === undefined)
      return dueAt === undefined
        ? [storedKey('ready', 'ready', json)]
        : [
            storedKey(`delayed/${dueAt.toString(16)}`, 'delayed', json),
            ...(isFirst && group !== undefined ? [storedKey('slot', 'slot', {})] : []),
          ];
    const active = storedKey(`active/${createRevision}`, 'active', { ...json, ...by });
    const isClaimed = !lost && this.#live.has(worker);
    return isClaimed ? [active, { ...storedKey(worker, 'claim', {}), createRevision }] : [active];
  }
}

function storedKey(key: string, kind: string, json: Facts): StoredKey {
  return { key, kind, value: '', json, createRevision: 0, modRevision: 0 };
}

function isMisplaced({ key, stretch }: ListEntry): boolean {
  return !key.startsWith('live/assigned/') && key !== listKeyOf(stretch);
}
