import type { Conclave } from '../../index.js';
import type { Things } from '../../overview/discover.js';
import { exitStatus, Failure } from '../failure.js';

/** More namespaces are counted, not named. */
const mostNamed = 3;

/** Folders of a namespace, with a word for one of their things, and one for several. The others are not worth a word. */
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
 * Where nothing was found, and which namespaces have something: most often a program has given another one to `connect`.
 *
 * Never rejects: who may not look elsewhere is told no more than where this one has looked.
 */
export async function whereabouts({ namespace, store }: Conclave): Promise<string> {
  const here = `in the namespace ${namespace} on ${store.endpoints.join(', ')}`;
  const { lookAround } = await import('../../overview/discover.js');
  const around = await lookAround(store, { own: namespace }).catch(() => undefined);
  const others = around?.found;
  if (!others || others.size === 0) return here;
  const named = [...others].slice(0, mostNamed).map(([name, things]) => `${name}${describe(things)}`);
  const more = others.size > mostNamed ? ` and ${others.size - mostNamed} more` : '';
  return `${here}; there is something in ${named.join(', ')}${more}: choose by --namespace`;
}

/** For a command that was told to use one thing. @param nothing says that it is not there */
export async function missing(conclave: Conclave, nothing: string): Promise<Failure> {
  return new Failure(exitStatus.missing, `${nothing} ${await whereabouts(conclave)}`);
}

function describe(things: Things): string {
  const counts = Object.entries(nouns).flatMap(([folder, [one, several]]) => {
    const names = things.get(folder);
    if (!names) return [];
    const isMore = names.delete('+');
    return `${names.size}${isMore ? ' or more' : ''} ${names.size === 1 && !isMore ? one : several}`;
  });
  return counts.length === 0 ? '' : ` (${counts.join(', ')})`;
}
