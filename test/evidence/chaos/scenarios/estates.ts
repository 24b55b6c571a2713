import { textOf } from '../../history/facts.js';
import { type Life, livesOf } from '../../history/lives.js';
import { notesOf } from '../../history/record.js';
import { type Evidence, nemesis } from '../../workload/workload.js';

/** A ticket that a killed client left in etcd until its lease expired. */
export interface Estate {
  readonly process: string;
  readonly diedAt: number;
  readonly ticket: Life;
}

/** Returns the tickets under a key prefix of the namespace that existed when their owners were killed. */
export function estatesIn({ entries, changes, namespace }: Evidence, folder: string): Estate[] {
  const tickets = livesOf(changes).filter(
    ({ key, lease }) => key.startsWith(`${namespace}/${folder}`) && lease !== '0',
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
export function agesOf(estates: readonly Estate[]): number[] {
  const byLease = new Map(estates.map(({ ticket, diedAt }) => [ticket.lease, ticket.deletedAt - diedAt]));
  return [...byLease.values()];
}

/** Returns the name of the process that owns a ticket, without the desk number. */
function ownerOf({ forms }: Life): string | undefined {
  return /"holder":\{"name":"(c\d+\.\d+)/.exec(forms[0]?.value ?? '')?.[1];
}
