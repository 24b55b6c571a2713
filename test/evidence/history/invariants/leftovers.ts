import { isPersistentKey } from '../../../../src/base/keys.js';
import type { Lifetime } from '../lifetimes.js';
import type { Violation } from '../record.js';

/** The state that remains after all clients have exited. */
export interface Leftovers {
  readonly namespace: string;
  readonly lifetimes: readonly Lifetime[];
  /** The leases that etcd still has, if they were queried. */
  readonly leases?: readonly string[];
  /**
   * Selects the keys that may remain.
   *
   * @default settings, which are keys without a lease that are meaningful on their own
   */
  readonly mayStay?: (key: string) => boolean;
}

/**
 * I8: checks that, some time after all clients have exited, they have left no lease, no leased key, and no
 * other key except settings.
 */
export function checkLeftovers({
  namespace,
  lifetimes,
  leases = [],
  mayStay = isPersistentKey,
}: Leftovers): Violation[] {
  const sessions = new Set(
    lifetimes.filter(({ key }) => key.startsWith(`${namespace}/session/`)).map(({ lease }) => lease),
  );
  const left = lifetimes.filter(({ key, deleteRevision, lease }) => {
    if (deleteRevision < Infinity || !key.startsWith(`${namespace}/`)) return false;
    // Behind Envoy, a receipt that belongs to no session stays until its own lease expires.
    if (key.startsWith(`${namespace}/did/`)) return !isLease(lease) || sessions.has(lease);
    return isLease(lease) ? !retained.test(key) : !mayStay(key);
  });
  return [
    ...left.map(({ key, createRevision }) => `${key}, put at revision ${createRevision}, is still there`),
    ...leases.map((lease) => `lease ${lease} is still there`),
  ].map((what) => ({ rule: 'I8', what }));
}

/** Results and interruption markers are kept for a while, on a lease that belongs to no session. */
const retained = /\/queue\/[^/]+\/(result|interrupted)\//;

function isLease(lease: string): boolean {
  return !/^0*$/.test(lease);
}
