import type { NamespaceView, Problem, Summary } from '../../overview/views.js';

type Total = Exclude<keyof NamespaceView, 'name' | 'lines'>;

/** Returns whether the server has read etcd at least once. */
export function hasData({ store, revision, namespaces }: Summary): boolean {
  // The revision stays 0 if the etcd user may not read the key of the health check.
  return (
    store.isAnswering || revision !== '0' || namespaces.some(({ sessions, queues }) => sessions + queues > 0)
  );
}

/** Returns a total for one namespace, or for all of them if `namespace` is undefined. */
export function totalOf({ namespaces }: Summary, namespace: string | undefined, total: Total): number {
  return namespaces
    .filter(({ name }) => isSelected(name, namespace))
    .reduce((sum, each) => sum + (each[total] ?? 0), 0);
}

/** Returns the listed problems of a namespace. Problems of etcd concern every namespace. */
export function problemsIn({ problems }: Summary, namespace: string | undefined): readonly Problem[] {
  return problems.filter(({ about }) => isSelected(about?.namespace, namespace));
}

/** Counts the problems of a namespace by severity, including those that the summary does not list. */
export function problemCounts(
  summary: Summary,
  namespace: string | undefined,
): Record<Problem['severity'], number> {
  const { problemCount, criticalCount, causes } = summary;
  if (namespace === undefined) return { critical: criticalCount, warning: problemCount - criticalCount };
  const counts = { critical: 0, warning: 0 };
  for (const each of causes) if (isSelected(each.namespace, namespace)) counts[each.severity] += each.count;
  return counts;
}

/** Returns whether the namespace filter admits something in `namespace`. */
export function isSelected(namespace: string | undefined, selected: string | undefined): boolean {
  return selected === undefined || namespace === undefined || namespace === selected;
}
