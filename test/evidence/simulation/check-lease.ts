import type { Conclave } from '../../../src/index.js';
import type { Peer, World } from '../../../src/testing/index.js';
import { contextOf } from '../workload/client-context.js';

/** The tolerance for rounding and for a request in flight. */
const slackMs = 5;

/**
 * S3: checks that a process trusts its lease no longer than etcd will keep it if no further renewal succeeds.
 *
 * @param clockRate the rate of the process's clock
 * @returns a description of the violation, if there is one
 */
export function checkLeaseDeadline(
  world: World,
  peer: Peer,
  conclave: Conclave,
  clockRate: number,
): string | undefined {
  const session = contextOf(conclave).openSession;
  if (session === undefined || (peer.thread?.runtime ?? peer).activity !== 'running') return undefined;
  const leftMs = world.engine.leaseLeftMs(session.leaseId);
  const trustedMs = session.remainingMs / clockRate;
  // Other checkers cover a lease that no longer exists. A session in doubt does not trust its lease.
  if (leftMs === undefined || trustedMs <= leftMs + slackMs || !session.isValid()) return undefined;
  return `${peer.name} trusts its lease for ${trustedMs} ms, but etcd keeps it for ${leftMs} ms`;
}
