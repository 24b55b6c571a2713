import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as (options: { execution: 'async' }) => Promise<void>;

/** Collects all garbage, and counts the objects that are still reachable. */
export async function countSurvivors(references: readonly WeakRef<object>[]): Promise<number> {
  // A `WeakRef` keeps its target until the task that created it has ended, and this collection runs in a later task.
  await collect({ execution: 'async' });
  await collect({ execution: 'async' });
  return references.filter((reference) => reference.deref()).length;
}
