import type { Operation } from '../record.js';
import type { Model, Timed } from '../wgl.js';

/** One of a party's two steps: it enters, and then it passes. */
export interface BarrierCall {
  readonly kind: 'enter' | 'pass';
  readonly party: string;
}

export interface BarrierState {
  readonly entered: ReadonlySet<string>;
  readonly passed: number;
}

/** Models one round of a barrier with `size` parties. No party passes before all have entered. */
export function barrierModel(size: number): Model<BarrierState, BarrierCall> {
  return {
    name: 'barrier',
    initial: { entered: new Set(), passed: 0 },
    step({ entered, passed }, { kind, party }) {
      if (kind === 'enter')
        return entered.has(party) || entered.size === size
          ? undefined
          : { entered: new Set(entered).add(party), passed };
      return entered.size === size && entered.has(party) ? { entered, passed: passed + 1 } : undefined;
    },
    keyOf: ({ entered, passed }) => `${[...entered].sort().join(' ')} | ${passed}`,
    describe: ({ kind, party }) => `${kind} ${party}`,
  };
}

/**
 * @param operations the `enter` calls that passed in one round, and those with an unknown outcome that may
 *   have been counted
 */
export function barrierCalls(operations: readonly Operation[]): Timed<BarrierCall>[] {
  return operations.flatMap(({ id, call, outcome, client, invokedAt: from, returnedAt: to }) => {
    if (call !== 'enter' || outcome === 'no') return [];
    const kinds = outcome === 'ok' ? (['enter', 'pass'] as const) : (['enter'] as const);
    return kinds.map((kind) => ({ client, from, to, call: { kind, party: id } }));
  });
}
