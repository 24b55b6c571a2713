import { type Conclave, prefix, toText } from '../../src/index.js';
import type { ConclaveProgram } from './conclave-program.js';

/**
 * Revokes the leases of a killed or paused process, so that tests can use a long TTL without waiting for it
 * to expire.
 */
export async function revokeSessions(
  { store, namespace }: Conclave,
  { child }: ConclaveProgram,
): Promise<void> {
  const { kvs } = await store.get(prefix(`${namespace}/session/`));
  for (const { value, lease } of kvs) {
    const { holder } = JSON.parse(toText(value)) as { readonly holder?: { readonly pid: number } };
    if (holder?.pid === child.pid) await store.lease.revoke(lease);
  }
}
