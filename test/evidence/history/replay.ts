import type { Change, Violation } from './record.js';

/**
 * Checks that etcd could have produced this sequence of changes. If not, the recorder missed a change or
 * received a wrong one, and no conclusion drawn from the history is valid.
 *
 * @param isComplete whether the changes cover all keys, so that every revision must be present
 */
export function checkReplay(
  changes: readonly Change[],
  { isComplete = true }: { readonly isComplete?: boolean } = {},
): Violation[] {
  const violations: Violation[] = [];
  const live = new Map<string, Change>();
  const changedAt = new Map<string, number>();
  let last: Change | undefined;
  for (const change of changes) {
    const { revision, key, at } = change;
    const report = (what: string): void =>
      void violations.push({ rule: 'replay', what: `revision ${revision}, ${change.type} ${key}: ${what}` });
    if (last && revision < last.revision) report(`came after revision ${last.revision}`);
    if (last && isComplete && revision > last.revision + 1)
      report(`revisions are missing after ${last.revision}`);
    if (last && at < last.at) report(`was seen at ${at}, after one that was seen at ${last.at}`);
    if (changedAt.get(key) === revision) report('the second change of one key in one transaction');
    const problem = problemIn(change, live.get(key));
    if (problem) report(problem);
    if (change.type === 'put') live.set(key, change);
    else live.delete(key);
    changedAt.set(key, revision);
    last = change;
  }
  return violations;
}

function problemIn(change: Change, before: Change | undefined): string | undefined {
  const { type, revision, createRevision, version, value } = change;
  if (type === 'delete') {
    if (!before) return 'the key did not exist';
    if (createRevision !== 0 || version !== 0 || value !== '') return 'a delete must be empty';
    return undefined;
  }
  if (createRevision !== (before?.createRevision ?? revision))
    return `its create revision is ${createRevision}, not ${before?.createRevision ?? revision}`;
  if (version !== (before?.version ?? 0) + 1)
    return `it is version ${version}, after ${before?.version ?? 0}`;
  return undefined;
}
