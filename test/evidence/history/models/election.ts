import type { Model } from '../wgl.js';

export type ElectionCall =
  /** Without a token, the candidate never learned whether it was elected. It may have led for a while. */
  | {
      readonly kind: 'campaign';
      readonly key: string | undefined;
      readonly token: number | undefined;
      readonly value: string;
    }
  | { readonly kind: 'proclaim'; readonly key: string; readonly value: string }
  /** `expire` means that the leader did not give up the key itself. */
  | { readonly kind: 'resign' | 'expire'; readonly key: string }
  /** An undefined token means that there is no leader. */
  | { readonly kind: 'leader'; readonly token: number | undefined; readonly value: string };

export interface ElectionState {
  readonly leader:
    | {
        /**
         * Undefined for a leader that never learned of its election. Such a leader may disappear at any time.
         */
        readonly key: string | undefined;
        /** Undefined until a client has observed the token. */
        readonly token: number | undefined;
        readonly value: string;
      }
    | undefined;
  /** The latest known term. */
  readonly term: number;
}

/**
 * Models an election: there is one leader at a time, and each has a larger term (its fencing token) than all
 * earlier leaders.
 */
export const electionModel: Model<ElectionState, ElectionCall> = {
  name: 'election',
  initial: { leader: undefined, term: 0 },
  step(state, call) {
    const { leader, term } = state;
    const isFree = leader?.key === undefined;
    switch (call.kind) {
      case 'campaign': {
        if (!isFree || (call.token ?? Infinity) <= term) return undefined;
        const { key, token, value } = call;
        return { leader: { key, token, value }, term: token ?? term };
      }
      case 'proclaim':
        return leader?.key === call.key ? { leader: { ...leader, value: call.value }, term } : undefined;
      case 'resign':
      case 'expire':
        return leader?.key === call.key ? { leader: undefined, term } : undefined;
      case 'leader':
        if (call.token === undefined) return isFree ? { leader: undefined, term } : undefined;
        if (leader?.value !== call.value) return undefined;
        if (leader.token === call.token) return state;
        if (leader.token !== undefined || call.token <= term) return undefined;
        return { leader: { ...leader, token: call.token }, term: call.token };
      default:
        return call satisfies never;
    }
  },
  keyOf: ({ leader, term }) =>
    leader
      ? `${leader.key ?? '?'} as ${leader.token ?? '?'} ${leader.value} | ${term}`
      : `no leader | ${term}`,
  describe: (call) =>
    Object.entries(call)
      .map(([name, value]) => (name === 'kind' ? String(value) : `${name} ${String(value)}`))
      .join(', '),
};
