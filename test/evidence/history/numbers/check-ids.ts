import { textOf } from '../facts.js';
import type { Change, Operation, Violation } from '../record.js';
import { storedVersionsOf } from './stored-number.js';

const maxInt64 = 2n ** 63n - 1n;

/**
 * Checks the calls of one id generator. Its key holds the first id that no process has reserved.
 *
 * @param mostReserved the largest number of ids that the workload can make a client reserve in one request
 */
export function checkIds(
  calls: readonly Operation[],
  changes: readonly Change[],
  { key, mostReserved }: { readonly key: string; readonly mostReserved: bigint },
): Violation[] {
  const violations: Violation[] = [];
  const versions = storedVersionsOf(changes, key);
  const issuedTo = new Map<bigint, string>();
  const lastOfObject = new Map<string, bigint>();
  for (const { id: call, client, input, output, outcome, error, returnedAt } of calls) {
    const report = (rule: string, what: string): number => violations.push({ rule, what: `${call} ${what}` });
    const unreserved = versions.findLast(({ from }) => from < returnedAt)!.value;
    if (error === 'CONFLICT' && unreserved + mostReserved <= maxInt64)
      report('ids-result', `found the range exhausted at ${unreserved}`);
    if (outcome !== 'ok') continue;
    const ids = (output['ids'] as readonly string[]).map(BigInt);
    if (ids.length !== input['count'])
      report('ids-result', `got ${ids.length} of ${textOf(input, 'count')} ids`);
    const object = `${client} ${textOf(input, 'object')}`;
    for (const id of ids) {
      const last = lastOfObject.get(object) ?? 0n;
      if (issuedTo.has(id)) report('ids-unique', `got ${id}, as did ${issuedTo.get(id)}`);
      if (id <= last) report('ids-order', `got ${id} after ${last}`);
      if (id >= unreserved || unreserved > maxInt64)
        report('ids-result', `got ${id}, but the first unreserved id was ${unreserved}`);
      issuedTo.set(id, call);
      lastOfObject.set(object, id);
    }
  }
  for (const [i, { value, revision }] of versions.slice(1).entries())
    if (value <= versions[i]!.value)
      violations.push({ rule: 'ids-unique', what: `revision ${revision} did not raise ${key}` });
  return violations;
}
