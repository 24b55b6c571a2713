import { type Conclave, prefix, toText } from '../../src/index.js';
import type { ConclaveProgram } from './conclave-program.js';

/** Revokes the leases of a process that was killed or paused, so that it can have a long TTL and no test waits for it. */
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
