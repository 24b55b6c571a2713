import type { Runtime, Timer } from '../../base/runtime.js';
import type { StoreContext } from '../request/context.js';
import { hasMend } from '../request/etcd-version.js';
import type { Header } from '../model/results.js';
import type { Stream, WatchCommand, WatchMessage, WatchRequest } from '../transport.js';
import type { Watch } from './watch.js';

/** In the refusal of a creation. */
const noWatchId = -1n;
/** After a break thousands are created again, and the renewals of leases must not wait for all of them. */
const maxUnanswered = 500;
/** etcd reads all that has happened since the start of a watch that is opened again, and nobody can write meanwhile. */
const farBehind = 10_000n;
/** How long a quiet watch may stand behind the store: what lies between may be compacted, and nobody could say what it was. */
const staleMs = 60_000;
/** Before these etcd may say that it is further than the events it has sent. */
const tellsProgressInOrder = { 4: 25, 5: 8 };

export interface WatchLinkOptions {
  readonly endpoint: string;
  /** A stream that is quiet this long is asked for a sign of life. */
  readonly heartbeatMs: number;
  /** How long it may take to give one. */
  readonly patienceMs: () => number;
  /** The creation of a watch whose answer is a sign of life; undefined if nothing is watched. */
  readonly nextQuestion: () => WatchRequest | undefined;
  readonly onSilence: (silentMs: number) => void;
}

/**
 * One stream to one endpoint, with its heartbeat.
 *
 * A quiet stream is asked how far it is. From 3.4.38, 3.5.22 and 3.6.2 on etcd does not answer that while a watch waits for a
 * revision that is still to come, as one does after each reconnection to an idle store. What every version answers is the
 * creation of a watch, and its cancelation: so that is asked next, the one and the other in turn.
 */
export class WatchLink {
  stream: Stream<WatchCommand> = { send: () => {}, close: () => {} };
  readonly #context: StoreContext;
  readonly #runtime: Runtime;
  readonly #options: WatchLinkOptions;
  readonly #over = new AbortController();
  /** To be created when others are answered. */
  readonly #waiting = new Set<Watch>();
  /** Creations without an answer, in their order. */
  readonly #unanswered = new Set<bigint>();
  #timer: Timer | undefined;
  #heardAt: number;
  #asked: { readonly at: number; readonly revision: bigint } | undefined;
  /** The id of the watch that was created as a question, until it is cancelled as the next one. */
  #questionId: bigint | undefined;
  /** Whether what it says of its progress comes after all events up to there; undefined until that matters. */
  #isInOrder: boolean | undefined;
  /** Up to where all events have come. */
  #progress = 0n;
  #progressAt: number;

  constructor(context: StoreContext, options: WatchLinkOptions) {
    this.#context = context;
    this.#runtime = context.runtime;
    this.#options = options;
    this.#heardAt = context.runtime.now();
    this.#progressAt = this.#heardAt;
  }

  get endpoint(): string {
    return this.#options.endpoint;
  }

  create(watch: Watch): void {
    this.#waiting.add(watch);
    this.#createNext();
  }

  cancel(watch: Watch): void {
    if (!this.#waiting.delete(watch)) this.stream.send({ kind: 'cancel', watchId: watch.id });
  }

  #createNext(): void {
    for (const watch of this.#waiting) {
      if (this.#unanswered.size >= maxUnanswered) return;
      this.#waiting.delete(watch);
      this.#unanswered.add(watch.id);
      this.stream.send(watch.createCommand());
    }
  }

  /** The id of the creation that this answers. etcd names none when it refuses one, but it answers in order. */
  answered({ watchId, canceled }: WatchMessage): bigint {
    // Only then: a set that loses its oldest one again and again is slow to say which that is.
    const id = watchId === noWatchId ? this.#oldestUnanswered() : watchId;
    this.#unanswered.delete(id);
    if (canceled && id === this.#questionId) this.#questionId = undefined; // there is nothing to cancel
    this.#createNext();
    return id;
  }

  #oldestUnanswered(): bigint {
    const [oldest = noWatchId] = this.#unanswered;
    return oldest;
  }

  /** @returns whether it had been asked for a sign of life */
  heard(header: Header): boolean {
    const { highWater } = this.#context;
    highWater.sees(header);
    const asked = this.#asked;
    this.#heardAt = this.#runtime.now();
    this.#asked = undefined;
    // After a second of silence a member should have caught up. (A message about a compaction has no revision.)
    if (asked && header.revision !== 0n && header.revision < asked.revision) highWater.onDoubt();
    return asked !== undefined;
  }

  /** It has said how far it is. @returns whether all events up to there have come */
  progressed(revision: bigint): boolean {
    if (!this.#isInOrder) return false;
    this.#progress = revision;
    this.#progressAt = this.#runtime.now();
    return true;
  }

  startHeartbeat(): void {
    const { heartbeatMs } = this.#options;
    const dueAt = this.#runtime.now() + heartbeatMs;
    const beat = (): void => this.#beat(dueAt);
    this.#timer = this.#runtime.setTimer(heartbeatMs, beat, { background: true, isLimit: true });
  }

  close(): void {
    this.#timer?.cancel();
    this.#over.abort();
    this.stream.close();
  }

  #beat(dueAt: number): void {
    const { heartbeatMs, patienceMs, onSilence } = this.#options;
    const now = this.#runtime.now();
    // If this process stood still, the answer may lie unread in the socket: ask again before judging.
    const stoodStill = now - dueAt > heartbeatMs / 2;
    const silentMs = this.#asked && !stoodStill ? now - this.#asked.at : 0;
    if (silentMs >= patienceMs()) return onSilence(silentMs);
    if (this.#asked && !stoodStill) this.#askOtherwise();
    else if (this.#isBehind(now) || now - this.#heardAt >= heartbeatMs) this.#ask();
    this.startHeartbeat();
  }

  #ask(): void {
    this.#asked = { at: this.#runtime.now(), revision: this.#context.highWater.latest.revision };
    this.stream.send({ kind: 'progress' });
  }

  #askOtherwise(): void {
    if (this.#questionId !== undefined) {
      this.stream.send({ kind: 'cancel', watchId: this.#questionId });
      this.#questionId = undefined;
      return;
    }
    const question = this.#options.nextQuestion();
    if (!question) return;
    this.#questionId = question.watchId;
    this.#unanswered.add(question.watchId);
    this.stream.send(question);
  }

  /** Whether to ask also a busy stream how far it is, for the sake of its quiet watches. */
  #isBehind(now: number): boolean {
    const missing = this.#context.highWater.latest.revision - this.#progress;
    const isStale = missing > 0n && now - this.#progressAt >= staleMs;
    if (missing < farBehind && !isStale) return false;
    if (this.#isInOrder === undefined) void this.#askVersion();
    return this.#isInOrder === true;
  }

  async #askVersion(): Promise<void> {
    this.#isInOrder = false;
    const options = { signal: this.#over.signal, requireLeader: false };
    const status = this.#context.transport.unary(this.endpoint, 'status', {}, options);
    const { version } = await status.catch(() => ({ version: '' }));
    this.#isInOrder = hasMend(version, tellsProgressInOrder);
  }
}
