/** Receives whether an invariant holds, and the invariant as a sentence. It must not throw. */
export type InvariantCheck = (holds: boolean, statement: string) => void;

/**
 * Checks an invariant where the code relies on it, as in `invariant?.(count >= 0, 'no permit is released twice')`.
 *
 * Only this project's tests and simulation install a check. Everywhere else, including a user's `World`, the optional
 * call evaluates no argument, so it costs nothing and cannot throw. For the same reason, an argument must have no side
 * effect.
 */
export let invariant: InvariantCheck | undefined;

/** Installs `check` for all clients in this process, and returns the previous one. */
export function setInvariantCheck(check: InvariantCheck | undefined): InvariantCheck | undefined {
  const previous = invariant;
  invariant = check;
  return previous;
}
