import type { Change, Entry, Facts } from './record.js';

export interface Histories {
  readonly entries: readonly Entry[];
  readonly changes: readonly Change[];
}

/**
 * Gives each ticket a unique name, in both the changes and the entries, because sessions reuse ticket names.
 * The second and later tickets with the same name get their create revision as a suffix.
 */
export function withUniqueKeys<Evidence extends Histories>(evidence: Evidence): Evidence {
  const firsts = new Map<string, number>();
  const liveKeys = new Map<string, number>();
  const nameOf = (key: string, createRevision: number | undefined): string =>
    createRevision === undefined || createRevision === firsts.get(scopedName(key))
      ? key
      : `${key}#${createRevision}`;
  const changes = evidence.changes.map((change): Change => {
    const { type, key, value, createRevision } = change;
    // The value of a lock delay marker is the key of a ticket.
    if (!isTicket(key))
      return isTicket(value) ? { ...change, value: nameOf(value, liveKeys.get(value)) } : change;
    if (type === 'put') {
      if (!firsts.has(scopedName(key))) firsts.set(scopedName(key), createRevision);
      liveKeys.set(key, createRevision);
    }
    return { ...change, key: nameOf(key, liveKeys.get(key)) };
  });
  const rename = (facts: Facts): Facts => {
    const { key, token } = facts;
    if (typeof key !== 'string' || typeof token !== 'number' || !liveKeys.has(key)) return facts;
    return { ...facts, key: nameOf(key, token) };
  };
  const entries = evidence.entries.map((entry): Entry => {
    switch (entry.kind) {
      case 'invoke':
        return { ...entry, input: rename(entry.input) };
      case 'return':
        return { ...entry, output: rename(entry.output) };
      case 'note':
        return { ...entry, facts: rename(entry.facts) };
    }
  });
  return { ...evidence, entries, changes };
}

/** Mutexes share their names, so that all keys of a multi-lock get the same suffix. */
function scopedName(key: string): string {
  return key.replace(/\/lock\/[^/]+\//, '/lock/');
}

function isTicket(key: string): boolean {
  return /\/[0-9a-f]+-\d+$/.test(key);
}
