import dns from 'node:dns';

import { UnsupportedError } from './errors.js';
import { errorCode } from './thrown.js';

/**
 * Checks in advance that Node's permission model allows sockets. A denied connection would look like an outage,
 * and a denied `listen` throws an exception that its caller cannot catch.
 *
 * @param action completes "cannot ..." in the error message
 * @throws UnsupportedError
 */
export async function checkNetworkPermission(action: string): Promise<void> {
  const { permission } = process as Partial<NodeJS.Process>;
  if (permission?.has('net') !== false) return;
  // With `--permission-audit`, `has` returns false although nothing is denied.
  const cause = await dns.promises.lookup('localhost').catch((error: unknown) => error);
  if (isAccessDenied(cause))
    throw new UnsupportedError(
      `cannot ${action}: Node's permission model denies network access. Start Node with --allow-net`,
      { cause },
    );
}

/** Returns whether Node's permission model caused the error. */
export function isAccessDenied(error: unknown): boolean {
  return errorCode(error) === 'ERR_ACCESS_DENIED';
}
