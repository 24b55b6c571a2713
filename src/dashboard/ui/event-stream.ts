import { whenAborted } from '../../base/cancellation.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { commonHeaders, httpErrorOf } from './responses.js';

/** Proxies close idle connections, and the page treats 10 s without data as a lost connection. */
const heartbeatMs = 4_000;
/** The page then reconnects and is authenticated again, so a user who was logged out stops receiving data. */
const lifetimeMs = 300_000;

const closeSignals = new WeakMap<Response, AbortSignal>();

export interface EventStreamOptions {
  readonly runtime: Runtime;
  /**
   * The stream closes when the signal of any source aborts. The sources are retained until then, because the
   * signal of a garbage-collected `Request` never aborts.
   */
  readonly sources: readonly { readonly signal: AbortSignal }[];
}

/**
 * Sends values as server-sent events. The next value is requested only after the previous one was consumed, so
 * a slow browser skips to the latest value and nothing accumulates.
 */
export function eventStream(
  values: (signal: AbortSignal) => AsyncIterable<unknown>,
  { runtime, sources }: EventStreamOptions,
): Response {
  const closing = new AbortController();
  const close = (): void => closing.abort();
  const events = eventsOf(values(closing.signal));
  const subscriptions = sources.map((source) => ({ source, unsubscribe: whenAborted(source.signal, close) }));
  const lifetime = runtime.setTimer(lifetimeMs, close, { background: true });
  let heartbeat: Timer | undefined;
  let isCanceled = false;

  const body = new ReadableStream<Uint8Array>({
    start(stream) {
      const beat = (): void => {
        if ((stream.desiredSize ?? 0) > 0) stream.enqueue(Buffer.from(':\n\n'));
        heartbeat = runtime.setTimer(heartbeatMs, beat, { background: true });
      };
      beat();
      whenAborted(closing.signal, () => {
        heartbeat?.cancel();
        lifetime.cancel();
        for (const { unsubscribe } of subscriptions) unsubscribe();
        void events.return();
        if (!isCanceled) stream.close();
      });
    },
    async pull(stream) {
      const { done, value } = await events.next();
      if (done || closing.signal.aborted) close();
      else stream.enqueue(Buffer.from(value));
    },
    cancel() {
      isCanceled = true;
      close();
    },
  });
  const headers = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }; // disables buffering in nginx
  const response = new Response(body, { headers: { ...commonHeaders, ...headers } });
  closeSignals.set(response, closing.signal);
  return response;
}

/**
 * Returns the signal that aborts when an event stream closes, or undefined for any other response. The body
 * itself reports the close only after the client has read all earlier events.
 */
export function closeSignalOf(response: Response): AbortSignal | undefined {
  return closeSignals.get(response);
}

/** Formats values as events. Never throws: an error becomes the last event. */
async function* eventsOf(values: AsyncIterable<unknown>): AsyncGenerator<string, void, undefined> {
  try {
    for await (const value of values) yield `data: ${JSON.stringify(value)}\n\n`;
  } catch (error) {
    const { status, message } = httpErrorOf(error);
    yield `event: problem\ndata: ${JSON.stringify({ error: message, status })}\n\n`;
  }
}
