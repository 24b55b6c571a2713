import { OutcomeUnknownError, UnavailableError } from '../../base/errors.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import type { Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../hold/client-context.js';
import { isUnavailableOrUnknown } from '../../store/request/retry.js';
import type { CreateRequest } from './create-request.js';

interface Pending {
  readonly request: CreateRequest;
  /** The title of the queue. */
  readonly title: string;
  readonly calledAt: number;
  timer: Timer | undefined;
}

const instances = new WeakMap<ClientContext, OutageTimeouts>();

/**
 * Bounds the enqueue calls of a client during an outage.
 *
 * While etcd responds, only transactions have a timeout, so a burst may take as long as it needs. From a
 * transaction that finds etcd unavailable until the next one that completes, each call also has a timeout. It
 * counts from the call, or from the last completed transaction if that is later.
 */
export class OutageTimeouts {
  readonly #connection: ClientContext;
  readonly #pending = new LinkedList<Pending>();
  #completedAt = -Infinity;
  #isOutage = false;

  static of(connection: ClientContext): OutageTimeouts {
    const timeouts = instances.get(connection) ?? new OutageTimeouts(connection);
    instances.set(connection, timeouts);
    return timeouts;
  }

  private constructor(connection: ClientContext) {
    this.#connection = connection;
  }

  /** Tracks a request. Pass the result to `remove` when the request settles. */
  add(request: CreateRequest, title: string, calledAt: number): Link<Pending> {
    const link = this.#pending.add({ request, title, calledAt, timer: undefined });
    if (this.#isOutage) this.#start(link.value);
    return link;
  }

  remove(link: Link<Pending>): void {
    link.value.timer?.cancel();
    this.#pending.remove(link);
  }

  /** Records that etcd completed a transaction. */
  onCompleted(): void {
    this.#completedAt = this.#connection.runtime.now();
    if (this.#isOutage) this.#pending.forEach(({ timer }) => timer?.cancel());
    this.#isOutage = false;
  }

  /** Records the error of a transaction. */
  onError(error: unknown): void {
    if (!isUnavailableOrUnknown(error)) return this.onCompleted();
    if (!this.#isOutage) this.#pending.forEach((pending) => this.#start(pending));
    this.#isOutage = true;
  }

  #start(pending: Pending): void {
    const { runtime, store } = this.#connection;
    const leftMs = Math.max(pending.calledAt, this.#completedAt) + store.timeoutMs - runtime.now();
    if (leftMs <= 0) this.#expire(pending);
    else if (leftMs !== Infinity)
      pending.timer = store.limitClock.setTimer(leftMs, () => this.#expire(pending), { isLimit: true });
  }

  #expire(pending: Pending): void {
    const { runtime, store, openSession } = this.#connection;
    const { request, title, calledAt } = pending;
    const failure = `${title}: enqueue: timed out after ${Math.round(runtime.now() - calledAt)} ms: etcd is not responding`;
    request.timeout = new UnavailableError(`${failure}. Nothing was enqueued. Retry when etcd is available.`);
    if (!request.mayBeApplied) return void Promise.resolve().then(() => request.reject(request.timeout)); // after `add` returns
    // The request in flight usually reveals the outcome when it ends.
    const advice = 'Jobs may have been enqueued. Give them ids to make it safe to call again.';
    const giveUp = (): void => request.reject(new OutcomeUnknownError(`${failure}. ${advice}`));
    const graceMs = openSession?.requestTimeoutMs ?? 0;
    pending.timer = store.limitClock.setTimer(graceMs, giveUp, { isLimit: true });
  }
}
