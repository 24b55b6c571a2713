import { isInRange, maxInt64, minInt64, type Update } from './number-value.js';

/** One call that changes a counter. */
export type CounterChange =
  | { readonly kind: 'add'; readonly amount: bigint }
  | { readonly kind: 'set'; readonly value: bigint }
  | { readonly kind: 'compareAndSet'; readonly expected: bigint; readonly value: bigint };

/** The value after a change, or undefined if the change was skipped. */
export type Result = bigint | undefined;

/** Applies the changes to a value in order, and returns the result of each. */
export function resultsOf(changes: readonly CounterChange[], before: bigint): Result[] {
  let value = before;
  return changes.map((change) => {
    const result = resultOf(change, value);
    value = result ?? value;
    return result;
  });
}

/**
 * Returns the total effect of the changes on `before`, and a range of values on which they have the same
 * effect. Returns undefined if all changes are skipped.
 */
export function updateOf(changes: readonly CounterChange[], before: bigint): Update | undefined {
  let amount = 0n;
  let min = minInt64;
  let max = maxInt64;
  let isChanged = false;
  for (const change of changes) {
    const [low, high] = rangeOfSameEffect(change, before + amount);
    if (low - amount > min) min = low - amount;
    if (high - amount < max) max = high - amount;
    const result = resultOf(change, before + amount);
    if (result === undefined) continue;
    amount = result - before;
    isChanged = true;
  }
  return isChanged ? { amount, min, max } : undefined;
}

function resultOf(change: CounterChange, value: bigint): Result {
  switch (change.kind) {
    case 'add':
      return isInRange(value + change.amount) ? value + change.amount : undefined;
    case 'set':
      return change.value;
    case 'compareAndSet':
      return value === change.expected ? change.value : undefined;
  }
}

/** Returns the values around `value` to which the change adds the same amount, or for which it is also skipped. */
function rangeOfSameEffect(change: CounterChange, value: bigint): readonly [bigint, bigint] {
  if (change.kind === 'set') return [value, value];
  const [low, high] =
    change.kind === 'add'
      ? [minInt64 - change.amount, maxInt64 - change.amount]
      : [change.expected, change.expected];
  if (value < low) return [minInt64, low - 1n];
  if (value > high) return [high + 1n, maxInt64];
  return [low, high];
}
