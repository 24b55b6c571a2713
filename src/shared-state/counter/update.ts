/** A change of a stored number that any process can apply: add `amount` if the value is from `min` to `max`. */
export interface Update {
  readonly amount: bigint;
  readonly min: bigint;
  readonly max: bigint;
}

/** Returns an update that applies to `value`, or undefined to leave that value unchanged. */
export type Plan = (value: bigint) => Update | undefined;
