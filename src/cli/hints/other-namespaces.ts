import type { Conclave } from '../../index.js';
import type { ResourceNames } from '../../dashboard/overview/discover.js';
import { exitStatus, Failure } from '../failure.js';

/** The maximum number of namespaces to list by name. The rest are only counted. */
const maxListed = 3;

/**
 * The singular and plural nouns for the key prefixes of a namespace. Other prefixes are not mentioned in
 * hints.
 */
const nouns: Readonly<Record<string, readonly [string, string]>> = {
  lock: ['lock', 'locks'],
  rw: ['read/write lock', 'read/write locks'],
  semaphore: ['semaphore', 'semaphores'],
  election: ['election', 'elections'],
  queue: ['queue', 'queues'],
  group: ['group', 'groups'],
  config: ['value', 'values'],
};

/**
 * Describes where a command searched and which other namespaces have data. An empty result usually means that
 * the application passes a different namespace to `connect`.
 *
 * Never rejects. If the user may not read other namespaces, the hint names only the current one.
 */
export async function namespaceHint({ namespace, store }: Conclave): Promise<string> {
  const here = `in namespace ${namespace} at ${store.endpoints.join(', ')}`;
  const { discoverNamespaces } = await import('../../dashboard/overview/discover.js');
  const discovered = await discoverNamespaces(store, [namespace]).catch(() => undefined);
  const others = discovered?.found;
  if (!others || others.size === 0) return here;
  const named = [...others]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, maxListed)
    .map(([name, resources]) => `${name}${describe(resources)}`);
  const more = others.size > maxListed ? ` and ${others.size - maxListed} more` : '';
  return `${here}. Other namespaces with data: ${named.join(', ')}${more}. Select one with --namespace`;
}

/**
 * Creates the failure for a specific item that does not exist. @param nothing the "not found" part of the
 * message
 */
export async function notFoundFailure(conclave: Conclave, nothing: string): Promise<Failure> {
  return new Failure(exitStatus.missing, `${nothing} ${await namespaceHint(conclave)}`);
}

function describe(resources: ResourceNames): string {
  const counts = Object.entries(nouns).flatMap(([folder, [one, several]]) => {
    const names = resources.get(folder);
    if (!names) return [];
    const isMore = names.delete('+');
    const { size } = new Set([...names].map((name) => name.replace(/\/$/, '')));
    return `${size}${isMore ? ' or more' : ''} ${size === 1 && !isMore ? one : several}`;
  });
  return counts.length === 0 ? '' : ` (${counts.join(', ')})`;
}
