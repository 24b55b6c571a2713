/** Follows the jobs of queue format 2 through its lists. It shares no code with the library. */
import { listedName, listIn, namesIn } from '../history/jobs/stretches.js';
import type { Lifetime } from '../history/lifetimes.js';
import type { Change, Facts } from '../history/record.js';
import { grouped } from './grouped.js';

/** A period during which one list names a job, whether or not the job's body exists. */
export interface ListEntry {
  readonly kind: 'ready' | 'group' | 'delayed' | 'offer' | 'run';
  /** In a run, its only version describes the worker. */
  readonly lifetime: Lifetime;
  readonly dueAt: number | undefined;
  /** In a run: the period until the job left it, was marked as lost, or lost its worker. It has the worker's key. */
  readonly claim: Lifetime | undefined;
}

interface Moment {
  readonly revision: number;
  readonly at: number;
}

/** Returns the entries of all jobs by `listedName`, oldest first. @param prefix the prefix of the queue's keys */
export function listEntries(changes: readonly Change[], prefix: string): Map<string, ListEntry[]> {
  const live = `${prefix}live/`;
  const all = new Map<string, ListEntry[]>();
  /** By the key of the list, and then by what an entry cannot change without becoming another. */
  const open = new Map<string, Map<string, ListEntry>>();
  const workers = new Set<string>();
  const below = changes.filter(({ key }) => key.startsWith(live));
  for (const transaction of grouped(below, ({ revision }) => String(revision)).values()) {
    const now = transaction[0]!;
    for (const { key, type, value, createRevision } of transaction) {
      const [folder = '', worker = '', assigned] = key.slice(live.length).split('/');
      if (folder === 'worker') workers[type === 'put' ? 'add' : 'delete'](key);
      if (!['ready', 'group', 'delayed', 'assigned'].includes(folder)) continue;
      const { stretches, by } = listIn(value);
      const before = open.get(key) ?? new Map<string, ListEntry>();
      const after = new Map<string, ListEntry>();
      for (const stretch of stretches) {
        const { dueAt, born = createRevision } = stretch;
        const waiting = dueAt === undefined ? folder : 'delayed';
        const kind = (folder === 'assigned' ? assigned : waiting) as ListEntry['kind'];
        for (const name of namesIn(stretch)) {
          const job = listedName(name, born);
          let identity = `${job} ${kind}`;
          while (after.has(identity)) identity += ' again';
          let entry = before.get(identity);
          if (!entry) {
            const claim = kind === 'run' ? startOf(`${live}worker/${worker}`, now) : undefined;
            entry = { kind, lifetime: startOf(key, now, by), dueAt, claim };
            all.getOrInsert(job, []).push(entry);
          }
          if (stretch.lost) end(entry.claim, now);
          after.set(identity, entry);
        }
      }
      for (const [identity, { lifetime, claim }] of before)
        if (!after.has(identity)) for (const each of [lifetime, claim]) end(each, now);
      if (after.size > 0) open.set(key, after);
      else open.delete(key);
    }
    for (const [key, entries] of open)
      if (key.includes('/run/'))
        for (const { claim } of entries.values()) if (claim && !workers.has(claim.key)) end(claim, now);
  }
  return all;
}

function startOf(key: string, { revision, at }: Moment, value: Facts = {}): Lifetime {
  return {
    key,
    lease: '0',
    createRevision: revision,
    createdAt: at,
    deleteRevision: Infinity,
    deletedAt: Infinity,
    versions: [{ value: JSON.stringify(value), from: revision, to: Infinity }],
  };
}

function end(lifetime: Lifetime | undefined, { revision, at }: Moment): void {
  if (lifetime?.deleteRevision === Infinity)
    Object.assign(lifetime, { deleteRevision: revision, deletedAt: at });
}
