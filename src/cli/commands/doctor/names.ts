import { lookAlikes, lookAlikesAdvice } from '../../hints/similar-names.js';
import { type CheckContext, type CheckResult, ok, warning } from './finding.js';

/**
 * Checks for lock names that look identical but differ in Unicode normalization, and so are separate locks.
 */
export async function checkNames({ conclave }: CheckContext): Promise<readonly CheckResult[]> {
  const names: string[] = [];
  for await (const { name } of conclave.list()) names.push(name);
  const found = lookAlikes(names).map((text) => warning('names', text, lookAlikesAdvice));
  return found.length > 0 ? found : [ok('names', 'no locks in use have look-alike names')];
}
