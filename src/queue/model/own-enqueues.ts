import { weakMemo } from '../../base/collections.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from './context.js';

/** The number of jobs that a client and its children remember, across all queues. */
const capacity = 10_000;

/** A job that a transaction created, or found to exist. */
interface Entry {
  readonly queue: string;
  readonly id: string;
  readonly revision: bigint;
}

/** A ring buffer, because every enqueue adds to it, and only a `waitFor` that finds no job searches it. */
const ringOf = weakMemo<Store, { readonly entries: Entry[]; next: number }>(() => ({ entries: [], next: 0 }));

/** Remembers the revision at which this client enqueued jobs. */
export function rememberEnqueue(
  { client, layout }: QueueContext,
  jobs: readonly { readonly id: string }[],
  revision: bigint,
): void {
  const ring = ringOf(client.store);
  for (const { id } of jobs) {
    ring.entries[ring.next] = { queue: layout.prefix, id, revision };
    ring.next = (ring.next + 1) % capacity;
  }
}

/** Returns the revision of this client's latest enqueue of a job, unless that is forgotten. */
export function revisionOfEnqueue({ client, layout }: QueueContext, id: string): bigint | undefined {
  const { entries, next } = ringOf(client.store);
  for (let age = 1; age <= entries.length; age++) {
    const entry = entries.at(next - age);
    if (entry?.id === id && entry.queue === layout.prefix) return entry.revision;
  }
  return undefined;
}
