/**
 * A network node: a member or a client with its index, or the observer through which the test reaches the
 * members.
 */
export type Node = `m${number}` | `c${number}` | 'observer';

export const member = (index: number): Node => `m${index}`;
export const client = (index: number): Node => `c${index}`;

/** A directed link from one node to another. */
export interface Link {
  readonly from: Node;
  readonly to: Node;
}

/** Every link from one side to the other. */
export function from(side: readonly Node[], other: readonly Node[]): Link[] {
  return side.flatMap((from) => other.filter((to) => to !== from).map((to) => ({ from, to })));
}

/** Every link between two sides, in both directions. */
export function between(side: readonly Node[], other: readonly Node[]): Link[] {
  return [...from(side, other), ...from(other, side)];
}
