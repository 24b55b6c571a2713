import type { NamespaceView, Problem, Summary } from '../../overview/views.js';

type Total = Exclude<keyof NamespaceView, 'name' | 'lines' | 'externalProblems'>;

/** Returns whether the server has read etcd at least once. */
export function hasData({ store, revision, namespaces }: Summary): boolean {
  // The revision stays 0 if the etcd user may not read the key of the health check.
  return (
    store.isAnswering || revision !== '0' || namespaces.some(({ sessions, queues }) => sessions + queues > 0)
  );
}

/** Returns whether a namespace, or the list of namespaces, could not be read in full. */
export function isIncomplete({ causes }: Summary): boolean {
  return causes.some(({ cause, namespace }) => cause === 'unreadable' && namespace === undefined);
}

/** Returns a total for one namespace, or for all of them if `namespace` is undefined. */
export function totalOf({ namespaces }: Summary, namespace: string | undefined, total: Total): number {
  return namespaces
    .filter(({ name }) => isSelected(name, namespace))
    .reduce((sum, each) => sum + (each[total] ?? 0), 0);
}

/** Returns the listed problems that affect a namespace. Problems of etcd concern every namespace. */
export function problemsIn({ problems }: Summary, namespace: string | undefined): readonly Problem[] {
  return problems.filter(({ about, otherNamespaces = [] }) =>
    [about?.namespace, ...otherNamespaces].some((each) => isSelected(each, namespace)),
  );
}

/** Returns the problems of the queues that no list has, because of their format. */
export function unreadQueuesIn(summary: Summary, namespace: string | undefined): readonly Problem[] {
  return problemsIn(summary, namespace).filter(({ cause, about }) => cause === 'unreadable' && about);
}

/** Counts the problems that affect a namespace, including those that the summary does not list. */
export function problemCounts(
  summary: Summary,
  namespace: string | undefined,
): Record<Problem['severity'], number> {
  const { problemCount, criticalCount, causes, namespaces } = summary;
  if (namespace === undefined) return { critical: criticalCount, warning: problemCount - criticalCount };
  const external = namespaces.find(({ name }) => name === namespace)?.externalProblems;
  const counts = { critical: 0, warning: 0, ...external };
  for (const each of causes) if (isSelected(each.namespace, namespace)) counts[each.severity] += each.count;
  return counts;
}

/** Returns whether `namespace` matches the selected namespace. Undefined matches every namespace. */
export function isSelected(namespace: string | undefined, selected: string | undefined): boolean {
  return selected === undefined || namespace === undefined || namespace === selected;
}
