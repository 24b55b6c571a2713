import { toText } from '../../../src/base/bytes.js';
import type { StoreEvent } from '../../../src/store/model/results.js';

/**
 * An entry in the clients' history. A run records the clients' calls and their results (`Entry`), and every
 * change in etcd (`Change`). Checkers read nothing else. A simulation keeps both in memory. A run on a real
 * cluster writes them to files line by line, so that a killed client has recorded everything it knew.
 *
 * Times are milliseconds on one monotonic clock: virtual time, or CLOCK_MONOTONIC of the machine that all
 * processes share. Revisions and fencing tokens are numbers, because no run gets near 2^53.
 */
export type Entry = Invocation | Return | Note;

export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };
export type Facts = Readonly<Record<string, Json | undefined>>;

/** The start of a call to the library. If no `Return` follows, the process was killed during the call. */
export interface Invocation {
  readonly kind: 'invoke';
  readonly at: number;
  readonly client: string;
  /** The id of this call, which is unique across all clients. */
  readonly id: string;
  /** The name of the call, such as 'acquire'. Each workload defines its own. */
  readonly call: string;
  /** The target of the call, such as the name of a lock or queue. */
  readonly on: string;
  readonly input: Facts;
}

/** The result of a call. */
export interface Return {
  readonly kind: 'return';
  readonly at: number;
  readonly id: string;
  /**
   * - `ok`: the call took effect, and `output` has its result.
   * - `no`: the call did not take effect, and never will.
   * - `unknown`: the call may have taken effect, or may do so at any later time.
   */
  readonly outcome: 'ok' | 'no' | 'unknown';
  readonly output: Facts;
  /** The error code, unless the outcome is `ok`. */
  readonly error?: string;
}

/** A notification that a client received outside a call, such as a loss or the value of a leader. */
export interface Note {
  readonly kind: 'note';
  readonly at: number;
  readonly client: string;
  readonly what: string;
  readonly on: string;
  readonly facts: Facts;
}

/** One change in etcd. The changes of one transaction have the same revision. */
export interface Change {
  readonly revision: number;
  /**
   * The time at which the change was observed: immediately in a simulation, and slightly later on a real
   * cluster.
   */
  readonly at: number;
  readonly type: 'put' | 'delete';
  readonly key: string;
  /** Empty for a delete. */
  readonly value: string;
  /** The key's create revision, or 0 for a delete. */
  readonly createRevision: number;
  /** 1 for the put that created the key, and 0 for a delete. */
  readonly version: number;
  /** The lease ID in hexadecimal, or '0' if there is none. */
  readonly lease: string;
  /** The Raft term in which the change was observed. */
  readonly term?: number;
}

export function changeOf({ type, kv }: StoreEvent, at: number): Change {
  return {
    revision: Number(kv.modRevision),
    at,
    type,
    key: toText(kv.key),
    value: toText(kv.value),
    createRevision: Number(kv.createRevision),
    version: Number(kv.version),
    lease: kv.lease.toString(16),
  };
}

/** A call together with its result. */
export interface Operation extends Omit<Invocation, 'kind' | 'at'> {
  readonly invokedAt: number;
  /** Infinity if the call never returned, or may take effect at any later time. */
  readonly returnedAt: number;
  /** A call that never returned is `unknown`. */
  readonly outcome: Return['outcome'];
  readonly output: Facts;
  readonly error: string | undefined;
}

/** A violation of an invariant. */
export interface Violation {
  /** The invariant, such as I1, or the name of a model. */
  readonly rule: string;
  /** A human-readable description, with the revisions and clients involved. */
  readonly what: string;
}

/** Returns the calls of a history in the order in which they started. */
export function operationsOf(entries: readonly Entry[]): Operation[] {
  const returns = new Map<string, Return>();
  for (const entry of entries) if (entry.kind === 'return') returns.set(entry.id, entry);
  return entries.flatMap((entry) => {
    if (entry.kind !== 'invoke') return [];
    const { at: invokedAt, client, id, call, on, input } = entry;
    const end = returns.get(id);
    const outcome = end?.outcome ?? 'unknown';
    const returnedAt = end === undefined || outcome === 'unknown' ? Infinity : end.at;
    const output = end?.output ?? {};
    return [{ client, id, call, on, input, invokedAt, returnedAt, outcome, output, error: end?.error }];
  });
}

export function notesOf(entries: readonly Entry[]): Note[] {
  return entries.filter((entry) => entry.kind === 'note');
}
