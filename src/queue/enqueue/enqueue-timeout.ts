import type { Backlog, BacklogCall } from '../../base/backlog.js';
import { OutcomeUnknownError, UnavailableError } from '../../base/errors.js';
import { weakMemo } from '../../base/weak-memo.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { newBacklog } from '../../core/context/with-store-timeout.js';
import type { QueueContext } from '../model/context.js';
import type { CreateRequest } from './create-request.js';

/** Returns the backlog of a client's enqueues. */
export const enqueueBacklog: (client: ClientContext) => Backlog = weakMemo(newBacklog);

/** The timeout of one request. The promises of `withBacklogTimeout` would cost as much as encoding a job. */
export class EnqueueTimeout implements BacklogCall {
  readonly cancel: () => void;
  /** Undefined until the call reaches the enqueuer. */
  request: CreateRequest | undefined;
  /** Set at the timeout. */
  error: Error | undefined;
  readonly #context: QueueContext;

  constructor(context: QueueContext) {
    this.#context = context;
    this.cancel = enqueueBacklog(context.client).add(this);
  }

  onTimeout(): void {
    this.error = new UnavailableError(this.#message('Nothing was enqueued. Retry when etcd is available.'));
    const { request } = this;
    if (!request) return;
    request.timeout = this.error;
    if (!request.mayBeApplied) request.reject(this.error);
  }

  onGraceElapsed(): void {
    const advice = 'Jobs may have been enqueued. Give them ids to make it safe to call again.';
    this.request?.reject(new OutcomeUnknownError(this.#message(advice)));
  }

  #message(advice: string): string {
    const { client, layout } = this.#context;
    return `${layout.title}: enqueue: timed out after ${client.store.timeoutMs} ms: etcd is not responding. ${advice}`;
  }
}
