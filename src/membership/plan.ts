import { toText } from '../base/bytes.js';
import { checkFormat } from '../base/json.js';
import type { KeyValue } from '../store/model/results.js';
import type { Assignment } from './assignment.js';

/**
 * The plan format version. During a rolling deploy, different releases can share plans if they use the same
 * format version.
 */
const version = 1;

/** The stored format: the member ids, and for each shard the index of its owner in that list, or -1. */
interface Stored {
  readonly v: number;
  readonly members: readonly string[];
  readonly owners: readonly number[];
}

export function encodePlan(assignment: Assignment): string {
  const members = [...new Set(assignment)].filter((member) => member !== undefined);
  const indexes = new Map(members.map((member, index) => [member, index]));
  const owners = assignment.map((member) => (member === undefined ? -1 : (indexes.get(member) ?? -1)));
  return JSON.stringify({ v: version, members, owners } satisfies Stored);
}

/**
 * Decodes the assignment of shards to members. Returns an empty assignment if there is no plan, if another
 * application wrote it, or if it is for a different number of shards.
 *
 * @throws ConflictError if a newer version of Conclave wrote the plan
 */
export function readPlan(kv: KeyValue | undefined, shards: number): Assignment {
  const stored = kv && parse(kv.value);
  if (kv && stored) checkFormat(kv.key, stored.v, version);
  if (stored?.owners.length !== shards) return [];
  return stored.owners.map((index) => stored.members[index]);
}

function parse(bytes: Uint8Array): Stored | undefined {
  try {
    const { v, members, owners } = JSON.parse(toText(bytes)) as Partial<Record<keyof Stored, unknown>>;
    if (typeof v !== 'number') return undefined;
    if (v > version) return { v, members: [], owners: [] };
    const isPlan =
      Array.isArray(members) &&
      members.every((member) => typeof member === 'string') &&
      Array.isArray(owners) &&
      owners.every((owner) => typeof owner === 'number');
    return isPlan ? { v, members, owners } : undefined;
  } catch {
    return undefined;
  }
}
