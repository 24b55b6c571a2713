import { ticketName } from '../base/keys.js';

/** The maximum number of wait queues that a session remembers. The least recently used are evicted. */
export const maxLines = 10_000;

/**
 * Allocates the names of a session's tickets.
 *
 * A range read makes etcd scan every distinct key that has existed under the prefix since the last
 * compaction, no matter how often each key was written. Names are therefore reused, so that the cost of
 * reading a wait queue depends on the number of sessions that use it, not on the number of acquisitions.
 */
export class TicketNames {
  readonly #leaseId: bigint;
  /**
   * The reusable names of each wait queue. A name is never reused in a different wait queue, because release
   * messages identify a ticket by its name only.
   */
  readonly #free = new Map<string, string[]>();
  #counter = 0;

  constructor(leaseId: bigint) {
    this.#leaseId = leaseId;
  }

  /**
   * Returns a ticket name.
   *
   * @param line the wait queue whose released names may be reused. @default a name that is used only once
   */
  next(line?: string): string {
    const free = line === undefined ? undefined : this.#free.get(line);
    return free?.pop() ?? ticketName(this.#leaseId, ++this.#counter);
  }

  /**
   * Makes a name reusable. Call it only when the ticket is deleted and no request of this session that refers
   * to it can be in flight.
   */
  recycle(line: string, name: string): void {
    const free = this.#free.get(line) ?? [];
    free.push(name);
    this.#free.delete(line);
    this.#free.set(line, free);
    if (this.#free.size <= maxLines) return;
    const [oldest] = this.#free.keys();
    if (oldest !== undefined) this.#free.delete(oldest);
  }

  /** Ensures that no name that has been recycled so far is used again. */
  forgetReusable(): void {
    this.#free.clear();
  }
}

/** Checks whether a session with this lease could have allocated the name. A yield appends `.1`, `.2`, etc. */
export function isTicketNameOf(leaseId: bigint, name: string): boolean {
  return /^([0-9a-f]+)-\d+(\.\d+)?$/.exec(name)?.[1] === leaseId.toString(16);
}
