import { compare, type Compare, range } from '../../store/model/operations.js';
import type { QueueLayout } from '../model/keys.js';
import type { Stretch } from './stretch.js';

/** The name of the whole queue among the names of its groups, which are never empty. */
export const queueScope = '';

/** The limits under which jobs were offered. Their claim compares the stored ones, and records the starts. */
export interface Terms {
  /** The mod revision of the queue's overrides. Without them, no group has a stored limit either. */
  readonly revision?: number | undefined;
  /** The queue has a limit on its running jobs. */
  readonly isLimited?: true | undefined;
  /** The window of the queue's rate. */
  readonly perMs?: number | undefined;
  /** The groups that have overrides or a rate. A number is 0 if the group lacks that. */
  readonly groups?: readonly (readonly [group: string, revision: number, perMs: number])[] | undefined;
}

/** Jobs that are offered or claimed under the same terms. */
export interface Admitted {
  readonly stretches: readonly Stretch[];
  readonly terms?: Terms | undefined;
}

/** The jobs of one scope that count against its rate. */
export type Counted = readonly [scope: string, count: number, perMs: number];

/** The comparisons of `guardsOf` for the queue itself, if it has overrides. Each group then needs one more. */
export const queueGuards = 2;

/** Returns the conditions of a claim: nothing is paused, and the overrides are the same. */
export function guardsOf(layout: QueueLayout, parts: readonly Admitted[]): readonly Compare[] {
  const guards: Compare[] = [];
  for (const revision of new Set(parts.map(({ terms }) => terms?.revision))) {
    if (revision === undefined) guards.push(compare.createRevision(layout.controls, '=', 0n));
    else
      guards.push(
        compare.createRevision(layout.paused, '=', 0n),
        compare.modRevision(layout.limits, '=', BigInt(revision)),
      );
  }
  for (const part of parts.filter(({ terms }) => terms?.revision !== undefined))
    for (const [group, revision] of overrideRevisions(part)) {
      // A pause is never written together with the overrides, so it has another revision.
      const both = range(layout.overridesOf(group), `${layout.pauseOf(group)}\0`);
      guards.push(compare.modRevision(both, '=', BigInt(revision)));
    }
  return guards;
}

/** Returns the expected mod revision of the overrides of each group that has a job. */
export function overrideRevisions({ stretches, terms }: Admitted): ReadonlyMap<string, number> {
  const stored = new Map(terms?.groups?.map(([group, revision]) => [group, revision]));
  return new Map(
    stretches.flatMap(({ group }) => (group === undefined ? [] : [[group, stored.get(group) ?? 0]])),
  );
}

export function countedIn({ stretches, terms }: Admitted): readonly Counted[] {
  if (!terms) return [];
  const windows = new Map(terms.groups?.map(([group, , perMs]) => [group, perMs]));
  windows.set(queueScope, terms.perMs ?? 0);
  const counts = new Map<string, number>();
  for (const { group, count } of stretches)
    for (const scope of scopesOf(group))
      if (windows.get(scope)) counts.set(scope, (counts.get(scope) ?? 0) + count);
  return Array.from(counts, ([scope, count]) => [scope, count, windows.get(scope) ?? 0]);
}

/** Returns the scopes whose limits apply to a job. */
export function scopesOf(group: string | undefined): readonly string[] {
  return group === undefined ? [queueScope] : [queueScope, group];
}
