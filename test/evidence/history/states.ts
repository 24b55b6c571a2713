import type { Change, Operation } from './record.js';

/** The keys under a prefix between two consecutive changes. */
export interface State {
  readonly revision: number;
  /** The time at which this state was first observed. */
  readonly at: number;
  readonly keys: ReadonlyMap<string, Change>;
}

/** Returns all states in order, starting with the empty state. */
export function statesOf(changes: readonly Change[], prefix: string): State[] {
  const states: State[] = [{ revision: 0, at: -Infinity, keys: new Map() }];
  for (const change of changes) {
    if (!change.key.startsWith(prefix)) continue;
    const last = states.at(-1);
    const keys = new Map(last?.keys);
    if (change.type === 'delete') keys.delete(change.key);
    else keys.set(change.key, change);
    if (last?.revision === change.revision) states.pop();
    states.push({ revision: change.revision, at: change.at, keys });
  }
  return states;
}

/**
 * Returns the states that a call may have seen between its start and its end.
 *
 * @param lagMs how late changes may have been observed
 */
export function statesDuring<S extends Pick<State, 'at'>>(
  states: readonly S[],
  { invokedAt, returnedAt }: Pick<Operation, 'invokedAt' | 'returnedAt'>,
  lagMs = 0,
): S[] {
  return states.filter(({ at }, i) => {
    const endedAt = states[i + 1]?.at ?? Infinity;
    return at <= returnedAt + lagMs && endedAt >= invokedAt;
  });
}
