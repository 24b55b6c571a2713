import type { LockKind } from '../lock-kinds.js';
import type { Model } from '../wgl.js';

/**
 * An event of a lock. It contains only what the library returned, so the only revisions are the fencing
 * tokens.
 */
export type LockCall =
  | {
      readonly kind: 'acquire';
      readonly key: string;
      readonly token: number;
      readonly weight: number;
    }
  /** The hold has a smaller weight from this point on. */
  | { readonly kind: 'downgrade'; readonly key: string; readonly weight: number }
  /** `expire` means that the holder did not release the key itself. */
  | { readonly kind: 'release' | 'expire'; readonly key: string }
  /** A write that was accepted under the guard of the hold. */
  | { readonly kind: 'write'; readonly key: string; readonly token: number };

interface Holder {
  readonly key: string;
  readonly token: number;
  readonly weight: number;
}

export interface LockState {
  /** Sorted by token. */
  readonly holders: readonly Holder[];
  /** The latest token that was issued. */
  readonly token: number;
}

/**
 * Models a fenced lock. A new holder must fit beside the current holders, and gets a larger token than all
 * earlier ones. A re-entrant `acquire` keeps the token of the existing hold.
 */
export function lockModel({ name, capacity }: LockKind): Model<LockState, LockCall> {
  return {
    name,
    initial: { holders: [], token: 0 },
    step(state, call) {
      const { holders, token } = state;
      const mine = holders.find(({ key }) => key === call.key);
      switch (call.kind) {
        case 'acquire':
          if (mine) return mine.token === call.token ? state : undefined;
          if (call.token <= token || totalOf(holders) + call.weight > capacity) return undefined;
          return { holders: [...holders, call], token: call.token };
        case 'downgrade':
          if (!mine || call.weight > mine.weight) return undefined;
          return {
            holders: holders.map((each) => (each === mine ? { ...mine, weight: call.weight } : each)),
            token,
          };
        case 'release':
        case 'expire':
          return mine && { holders: holders.filter((each) => each !== mine), token };
        case 'write':
          return mine?.token === call.token ? state : undefined;
        default:
          return call satisfies never;
      }
    },
    keyOf: ({ holders, token }) =>
      `${holders.map(({ key, weight }) => `${key} (${weight})`).join(' ')} | ${token}`,
    describe: (call) =>
      'token' in call ? `${call.kind} ${call.key}, token ${call.token}` : `${call.kind} ${call.key}`,
  };
}

function totalOf(holders: readonly Holder[]): number {
  let total = 0;
  for (const { weight } of holders) total += weight;
  return total;
}
