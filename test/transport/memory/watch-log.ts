import type { StreamListener, TransportError, WatchMessage } from '../../../src/store/transport.js';
import { plain } from './plain.js';

/**
 * Records what a watch stream delivered, per watch, in a comparable form. It ignores how events are batched
 * into messages, but checks that a revision is never split.
 */
export class WatchLog implements StreamListener<WatchMessage> {
  /** The violations of the stream's own guarantees. */
  readonly problems: string[] = [];
  omitsProgress = false;
  readonly #lines = new Map<bigint, string[]>();
  readonly #lastRevision = new Map<bigint, bigint>();
  readonly #ignored = new Map<bigint, bigint>();

  message({ watchId, events, header, ...control }: WatchMessage): void {
    if (this.omitsProgress && watchId === -1n && !control.created) return;
    if (events.length === 0) {
      this.#add(watchId, `control ${plain({ ...control, revision: header.revision })}`);
      return;
    }
    const first = events[0]!.kv.modRevision;
    const last = events.at(-1)!.kv.modRevision;
    if (first <= (this.#lastRevision.get(watchId) ?? 0n))
      this.problems.push(`watch ${watchId}: revision ${first} came in pieces or out of order`);
    if (header.revision < last) this.problems.push(`watch ${watchId}: the header is older than an event`);
    this.#lastRevision.set(watchId, last);
    for (const event of events)
      if (event.kv.modRevision !== this.#ignored.get(watchId)) this.#add(watchId, `event ${plain(event)}`);
  }

  ended(error: TransportError): void {
    this.problems.push(`the stream ended: ${error.message}`);
  }

  /** Ignores the events of this revision. */
  ignore(watchId: bigint, revision: bigint): void {
    this.#ignored.set(watchId, revision);
  }

  get watchIds(): readonly bigint[] {
    return [...this.#lines.keys()];
  }

  lines(watchId: bigint): readonly string[] {
    return this.#lines.get(watchId) ?? [];
  }

  /** Discards the recorded lines, so that they are not compared again. */
  clear(): void {
    this.#lines.clear();
  }

  #add(watchId: bigint, line: string): void {
    const lines = this.#lines.get(watchId);
    if (lines === undefined) this.#lines.set(watchId, [line]);
    else lines.push(line);
  }
}
