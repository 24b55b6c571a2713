import { lookAlikes, lookAlikesAdvice } from '../../hints/similar-names.js';
import { type CheckContext, type Finding, ok, warning } from './finding.js';

/** Whether two programs that mean the same lock have two, because they spell its name in two ways. */
export async function checkNames({ conclave }: CheckContext): Promise<readonly Finding[]> {
  const names: string[] = [];
  for await (const { name } of conclave.list()) names.push(name);
  const found = lookAlikes(names).map((text) => warning('names', text, lookAlikesAdvice));
  return found.length > 0 ? found : [ok('names', 'no two locks in use look alike')];
}
