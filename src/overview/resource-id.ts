import type { ResourceId } from './views.js';

/** By which the pages of a list go on. */
export function idOf({ namespace, name, kind }: ResourceId): string {
  return JSON.stringify([namespace, name, kind]);
}

/** The order of all lists. */
export function compareIds(a: ResourceId, b: ResourceId): number {
  return (
    compareTexts(a.namespace, b.namespace) || compareTexts(a.name, b.name) || compareTexts(a.kind, b.kind)
  );
}

export function isSame(a: ResourceId, b: ResourceId): boolean {
  return compareIds(a, b) === 0;
}

function compareTexts(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
