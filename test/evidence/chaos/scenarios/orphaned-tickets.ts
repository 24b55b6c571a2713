import { textOf } from '../../history/facts.js';
import { nemesis } from '../../history/injected-faults.js';
import { type Lifetime, lifetimesOf } from '../../history/lifetimes.js';
import { notesOf } from '../../history/record.js';
import type { Evidence } from '../../workload/workload.js';

/** A ticket that a killed client left in etcd until its lease expired. */
export interface OrphanedTicket {
  readonly process: string;
  readonly diedAt: number;
  readonly ticket: Lifetime;
}

/** Returns the tickets under a key prefix of the namespace that existed when their owners were killed. */
export function orphanedTicketsIn(
  { entries, changes, namespace }: Evidence,
  keyPrefix: string,
): OrphanedTicket[] {
  const tickets = lifetimesOf(changes).filter(
    ({ key, lease }) => key.startsWith(`${namespace}/${keyPrefix}`) && lease !== '0',
  );
  return deathsIn(entries).flatMap(({ process, diedAt }) =>
    tickets
      .filter((each) => each.createdAt < diedAt && diedAt < each.deletedAt && ownerOf(each) === process)
      .map((ticket) => ({ process, diedAt, ticket })),
  );
}

/** Lists the client processes that were killed. */
export function deathsIn(
  entries: Evidence['entries'],
): { readonly process: string; readonly diedAt: number }[] {
  return notesOf(entries)
    .filter(({ client, what }) => client === nemesis && what === 'died')
    .map(({ facts, at }) => ({ process: textOf(facts, 'process'), diedAt: at }));
}

/** Returns how long each lease outlived its process. */
export function agesOf(orphans: readonly OrphanedTicket[]): number[] {
  const byLease = new Map(orphans.map(({ ticket, diedAt }) => [ticket.lease, ticket.deletedAt - diedAt]));
  return [...byLease.values()];
}

/** Returns the name of the process that owns a ticket, without the client number. */
function ownerOf({ versions }: Lifetime): string | undefined {
  return /"holder":\{"name":"(c\d+\.\d+)/.exec(versions[0]?.value ?? '')?.[1];
}
