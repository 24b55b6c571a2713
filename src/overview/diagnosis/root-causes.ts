import { idOf, processKey, resourceOf } from '../resource-id.js';
import type { Problem, ResourceId, Symptom } from '../views.js';
import type { Finding } from './finding.js';

const maxConsequences = 10;
/** The maximum number of resources, and of processes, that a symptom links to. */
const maxLinks = 5;

export interface Diagnosis {
  /** The root causes, most urgent first. */
  readonly problems: readonly Problem[];
  /** Returns the root causes and consequences that concern a resource, most urgent first. */
  readonly problemsOf: (resource: ResourceId) => readonly Problem[];
}

/** Groups findings by their root cause. A root cause is as severe as its worst consequence. */
export function rootCauses(findings: readonly Finding[]): Diagnosis {
  const groups = [...groupByRoot(findings)].map(([root, consequences]) => {
    const isCritical = [root, ...consequences].some(({ severity }) => severity === 'critical');
    consequences.sort((a, b) => Number(b.about?.kind === 'queue') - Number(a.about?.kind === 'queue'));
    const problem: Problem = {
      ...symptomOf(root),
      severity: isCritical ? 'critical' : 'warning',
      advice: root.advice,
      consequences: consequences.slice(0, maxConsequences).map(symptomOf),
      consequenceCount: consequences.length,
    };
    return { root, consequences, problem, rank: isCritical ? 0 : 1 };
  });
  groups.sort((a, b) => a.rank - b.rank || (a.root.ageMs === b.root.ageMs ? 0 : b.root.ageMs - a.root.ageMs));

  // Indexed by name, which needs no allocation, because every row of every list is looked up.
  const byName = new Map<string, { readonly id: string; readonly problem: Problem }[]>();
  const add = (resource: ResourceId, problem: Problem): void => {
    const known = byName.get(resource.name) ?? [];
    known.push({ id: idOf(resource), problem });
    byName.set(resource.name, known);
  };
  for (const { root, consequences, problem } of groups) {
    const subjects = root.cause === 'deadlock' ? (root.resources ?? []) : root.about ? [root.about] : [];
    for (const subject of subjects) add(subject, problem);
    const inherited = { ...problem, consequences: [], consequenceCount: 0, rootCause: symptomOf(root) };
    for (const each of consequences) if (each.about) add(each.about, { ...inherited, ...symptomOf(each) });
  }
  return {
    problems: groups.map(({ problem }) => problem),
    problemsOf: (resource) =>
      byName.get(resource.name)?.flatMap(({ id, problem }) => (id === idOf(resource) ? problem : [])) ?? none,
  };
}

const none: readonly Problem[] = [];

/** @returns the direct and indirect consequences of each root cause */
function groupByRoot(findings: readonly Finding[]): ReadonlyMap<Finding, Finding[]> {
  const explanations = new Map<string | undefined, Finding>();
  for (const finding of findings)
    for (const condition of finding.explains ?? [])
      if (!explanations.has(condition)) explanations.set(condition, finding);
  const roots = new Map<Finding, Finding>();
  const groups = new Map<Finding, Finding[]>();
  for (const finding of findings) {
    // A chain that leads back to itself is rooted at the finding where it closes.
    const chain = new Set<Finding>();
    let last = finding;
    for (let next: Finding | undefined = finding; next; next = explanations.get(next.causedBy)) {
      last = next;
      if (chain.has(next) || roots.has(next)) break;
      chain.add(next);
    }
    const root = roots.get(last) ?? last;
    for (const link of chain) roots.set(link, root);
    const consequences = groups.get(root) ?? [];
    groups.set(root, consequences);
    if (finding !== root) consequences.push(finding);
  }
  return groups;
}

function symptomOf({ cause, about, title, text, resources = [], processes = [] }: Finding): Symptom {
  const distinct = new Map(
    processes.map(({ name, host, pid }) => [processKey({ name, host, pid }), { name, host, pid }]),
  );
  return {
    ...{ cause, title, text, ...(about && { about: resourceOf(about) }) },
    resources: resources.slice(0, maxLinks).map(resourceOf),
    processes: [...distinct.values()].slice(0, maxLinks),
  };
}
