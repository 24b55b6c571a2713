import { sessionKey } from '../../../../src/base/keys.js';
import { idIn } from '../../../../src/queue/model/lane.js';
import { QueueLayout } from '../../../../src/queue/model/keys.js';
import type { Lifetime } from '../lifetimes.js';

/** A job as etcd recorded it: all keys that were ever stored under its id. */
export interface Job {
  readonly id: string;
  /** The job's bodies. There are several if the id was enqueued again after the job finished. */
  readonly bodies: readonly Lifetime[];
  /** The fencing token of a delivery is the create revision of its claim. */
  readonly claims: readonly Claim[];
  readonly dead: readonly Lifetime[];
}

export interface Claim {
  readonly lifetime: Lifetime;
  readonly token: number;
  /** Whether the claim and the body were deleted together, which finishes the job. */
  readonly hasEndedJob: boolean;
  /** The revision at which the worker's session ended, or Infinity if it did not. */
  readonly sessionEnd: number;
}

/** The claims of a queue in format 2, which have no keys of their own, by id. Each has the key of its worker. */
export type ListedClaims = readonly (readonly [id: string, claim: Lifetime])[];

/** Returns the jobs that etcd recorded for a queue, by id. */
export function jobsOf(
  lifetimes: readonly Lifetime[],
  namespace: string,
  queue: string,
  listed: ListedClaims = [],
): Map<string, Job> {
  const { jobs, active, deadOf } = layoutOf(namespace, queue);
  const sessions = new Map<string, number>();
  const found = new Map<string, { bodies: Lifetime[]; claims: Lifetime[]; dead: Lifetime[] }>();
  const jobOf = (id: string): { bodies: Lifetime[]; claims: Lifetime[]; dead: Lifetime[] } => {
    const job = found.get(id) ?? { bodies: [], claims: [], dead: [] };
    found.set(id, job);
    return job;
  };
  for (const lifetime of lifetimes) {
    const { key } = lifetime;
    if (key.startsWith(jobs)) jobOf(idIn(key.replace('=', ''))).bodies.push(lifetime);
    else if (key.startsWith(deadOf)) jobOf(idIn(key)).dead.push(lifetime);
    else if (key.startsWith(active)) {
      const end = key.indexOf('/', active.length);
      if (end > 0) jobOf(idIn(key.slice(0, end))).claims.push(lifetime);
    } else if (key.startsWith(`${namespace}/session/`)) sessions.set(key, lifetime.deleteRevision);
  }
  for (const [id, claim] of listed) jobOf(id).claims.push(claim);
  return new Map(
    [...found].map(([id, { bodies, claims, dead }]) => {
      const ends = new Set(bodies.map(({ deleteRevision }) => deleteRevision));
      const claim = (lifetime: Lifetime): Claim => ({
        lifetime,
        token: lifetime.createRevision,
        hasEndedJob: lifetime.deleteRevision < Infinity && ends.has(lifetime.deleteRevision),
        sessionEnd: sessions.get(sessionOf(lifetime.key, namespace)) ?? Infinity,
      });
      return [id, { id, bodies, claims: claims.map(claim), dead }];
    }),
  );
}

function layoutOf(namespace: string, queue: string): { jobs: string; active: string; deadOf: string } {
  const { jobs, active, dead } = new QueueLayout(namespace, queue);
  return { jobs, active, deadOf: dead };
}

/** Returns the key of a ticket's session. A ticket's name starts with its lease ID. */
function sessionOf(key: string, namespace: string): string {
  const lease = /\/([0-9a-f]{1,16})-\d+$/.exec(key)?.[1] ?? '0';
  return sessionKey(namespace, BigInt(`0x${lease}`));
}
