import { compare, type Conclave, isConclaveError } from '../../../index.js';
import { type CheckContext, type CheckResult, ok, problem, warning } from './finding.js';
import { probeKey } from './store.js';

/** The default of etcd's `--max-txn-ops`. Conclave's own transactions never need more. */
const defaultLimit = 128;
/** The lowest limit to which Conclave's batches are known to adapt. */
const minLimit = 32;

/** Checks etcd's `--max-txn-ops`, which cannot be queried, by a binary search with read-only transactions. */
export async function checkTransactions({
  conclave,
}: Pick<CheckContext, 'conclave'>): Promise<readonly CheckResult[]> {
  const check = 'transactions';
  if (await accepts(conclave, defaultLimit))
    return [ok(check, `--max-txn-ops is at least the default of ${defaultLimit}`)];
  let limit = 0;
  for (let step = defaultLimit / 2; step >= 1; step /= 2)
    if (await accepts(conclave, limit + step)) limit += step;
  const text = `--max-txn-ops is ${limit}`;
  const advice = `raise it to the default of ${defaultLimit}`;
  return limit < minLimit
    ? [problem(check, `${text}, and Conclave needs at least ${minLimit}`, advice)]
    : [
        warning(
          check,
          `${text}, so batches are slower, and large multi-locks and atomic enqueues fail`,
          advice,
        ),
      ];
}

/** Uses comparisons, because the store would nest a list of operations until it fits. */
async function accepts(conclave: Conclave, count: number): Promise<boolean> {
  const comparison = compare.version(probeKey(conclave), '=', 0n);
  try {
    await conclave.store.txn({ if: Array.from({ length: count }, () => comparison) });
    return true;
  } catch (error) {
    if (isConclaveError(error, 'INVALID_REQUEST')) return false;
    throw error;
  }
}
