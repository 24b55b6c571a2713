import { type AtomicOptions, runAtomically } from '../../store/atomically/atomically.js';
import { changedKeys, conflictReads, unchangedCompares } from '../../store/atomically/change-set.js';
import type { Transaction } from '../../store/atomically/staged.js';
import type { ClientContext } from '../context/client-context.js';
import { commitExactlyOnceAcrossSessions } from './exactly-once.js';

/**
 * Runs `atomically` and writes an extra key, the receipt, in the same transaction. If the response is lost,
 * the receipt shows whether the writes were applied.
 */
export function atomicallyExactlyOnce<T>(
  client: ClientContext,
  body: (txn: Transaction) => T | Promise<T>,
  options: AtomicOptions = {},
): Promise<T> {
  const { store } = client;
  const commit: Parameters<typeof runAtomically>[0]['commit'] = async (change, signal) => {
    const parts = {
      if: unchangedCompares(change),
      then: change.writes.map(({ op }) => op),
      else: conflictReads(change),
    };
    const result = await commitExactlyOnceAcrossSessions(client, parts, signal);
    return result.isDone ? undefined : changedKeys(change, result.responses);
  };
  return runAtomically({ store, commit }, body, options);
}
