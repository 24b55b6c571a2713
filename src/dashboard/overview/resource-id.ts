import { compareStrings } from '../../base/collections.js';
import type { ProcessId, ResourceId } from './views.js';

/** Returns a unique string for a resource. It is also the cursor of a list. */
export function idOf({ namespace, name, kind }: ResourceId): string {
  return JSON.stringify([namespace, name, kind]);
}

/** Returns only the identifying fields of a resource. */
export function resourceOf({ namespace, kind, name }: ResourceId): ResourceId {
  return { namespace, kind, name };
}

/** Defines the order of all lists. */
export function compareIds(a: ResourceId, b: ResourceId): number {
  return (
    compareStrings(a.namespace, b.namespace) ||
    compareStrings(a.name, b.name) ||
    compareStrings(a.kind, b.kind)
  );
}

export function isSameResource(a: ResourceId, b: ResourceId): boolean {
  return a.name === b.name && a.kind === b.kind && a.namespace === b.namespace;
}

export function isSameProcess(a: ProcessId | undefined, b: ProcessId): boolean {
  return a?.name === b.name && a.host === b.host && a.pid === b.pid;
}
