import { listIn, namesIn } from '../jobs/stretches.js';
import type { Change, Violation } from '../record.js';

/** A handler's start on a job. Jobs are numbered from 0 in the order of the queue. */
export interface Start {
  readonly worker: string;
  readonly job: number;
  readonly id: string;
  readonly token: bigint;
  readonly at: number;
  /** How long the handler ran. */
  readonly ms: number;
}

/** The part of its slots that every worker uses beside a backlog. */
const minUse = 1 / 3;

/** Checks that every worker was busy during a period with a backlog, and that none got its jobs out of turn. */
export function checkShares(
  workers: readonly { readonly name: string; readonly slots: number }[],
  starts: readonly Start[],
  { from, to }: { readonly from: number; readonly to: number },
): Violation[] {
  const shares = workers.flatMap(({ name, slots }) => {
    const busyMs = starts
      .filter(({ worker }) => worker === name)
      .reduce((total, { at, ms }) => total + Math.max(0, Math.min(to, at + ms) - Math.max(from, at)), 0);
    const use = busyMs / (slots * (to - from));
    const what = `${name} used ${Math.round(100 * use)}% of its ${slots} slots beside a backlog`;
    return use < minUse ? [{ rule: 'share', what }] : [];
  });
  const order = starts
    .toSorted((a, b) => Number(a.token - b.token) || a.job - b.job)
    .flatMap(({ job }, i, all) => {
      const previous = all[i - 1]?.job ?? -1;
      return job > previous ? [] : [{ rule: 'I5', what: `job ${job} was claimed after job ${previous}` }];
    });
  return [...shares, ...order];
}

/**
 * Gives a job the token of its first claim if a batch worker made that claim. Such a worker returns the jobs that fit
 * in none of its batches, and the order of the queue covers only first claims.
 */
export function withFirstClaims(
  starts: readonly Start[],
  changes: readonly Pick<Change, 'type' | 'key' | 'value' | 'revision'>[],
  batchWorkers: ReadonlySet<string>,
): Start[] {
  const firstClaims = new Map<string, Pick<Start, 'worker' | 'token'>>();
  for (const { type, key, value, revision } of changes) {
    const id = /\/active\/([^/]+)\/[^/]+$/.exec(key)?.[1];
    if (type !== 'put' || id === undefined || firstClaims.has(id)) continue;
    const { holder } = JSON.parse(value) as { readonly holder: { readonly name: string } };
    firstClaims.set(id, { worker: holder.name, token: BigInt(revision) });
  }
  return starts.map((start) => {
    const first = firstClaims.get(start.id);
    return first && batchWorkers.has(first.worker) ? { ...start, token: first.token } : start;
  });
}

/** Gives a job the revision at which it first left the ready lists, because in format 2, the order holds for offers. */
export function withFirstOffers(
  starts: readonly Start[],
  changes: readonly Pick<Change, 'key' | 'value' | 'revision'>[],
): Start[] {
  const offeredAt = new Map<string, bigint>();
  for (const { key, value, revision } of changes)
    for (const name of key.includes('/live/assigned/') ? listIn(value).stretches.flatMap(namesIn) : [])
      offeredAt.getOrInsert(name, BigInt(revision));
  // A generated id has three digits before its position.
  return starts.map((start) => ({ ...start, token: offeredAt.get(`=${start.id.slice(3, 31)}`)! }));
}
