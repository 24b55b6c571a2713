import type { View, ViewRequest } from '../../overview/views.js';
import { authorization } from './token.js';

/** The server sends at least a comment every 4 s. */
const silenceLimitMs = 10_000;
const retryMs = 2_000;

export interface Listener {
  readonly onView: (view: View) => void;
  /** Called when the server is unreachable. Reconnection continues until the signal aborts. */
  readonly onLost: (reason: string, silentMs: number) => void;
  /** Called when the server rejects the request, which is then retried only if the server invites that. */
  readonly onRejected: (reason: string) => void;
}

/** A rejection, after which the page must not show its data. */
class RejectedError extends Error {
  /** Whether a retry may succeed, as after a `Retry-After` header. */
  mayPass = false;
}

/** The server keeps the connection open, but sends nothing. */
class SilenceError extends Error {}

/** Streams a view until the signal aborts, and reconnects as needed. */
export async function watchView(
  request: ViewRequest,
  signal: AbortSignal,
  listener: Listener,
): Promise<void> {
  let isFirst = true;
  while (!signal.aborted) {
    const reason = await readStream(request, signal, (view) => {
      isFirst = true;
      listener.onView(view);
    }).catch((error: unknown) => error);
    if (isAborted(signal)) return;
    if (reason instanceof RejectedError) {
      listener.onRejected(reason.message);
      if (!reason.mayPass) return;
      await sleep(retryMs, signal);
      continue;
    }
    // Any other first failure is not reported, because restarts and proxy timeouts close streams routinely.
    if (reason instanceof SilenceError) listener.onLost(reason.message, silenceLimitMs);
    else if (!isFirst)
      listener.onLost(reason instanceof Error ? reason.message : 'The connection was closed.', 0);
    await sleep(isFirst ? 100 : retryMs, signal);
    isFirst = false;
  }
}

/** Reads the flag in a function, because the compiler would otherwise narrow it across an `await`. */
function isAborted(signal: AbortSignal): boolean {
  return signal.aborted;
}

/** Resolves when the server closes the stream. */
async function readStream(
  request: ViewRequest,
  signal: AbortSignal,
  onView: (view: View) => void,
): Promise<void> {
  const silence = new AbortController();
  const endSilence = (): void =>
    silence.abort(new SilenceError('The server sends no data, or a proxy is buffering it.'));
  let timer = setTimeout(endSilence, silenceLimitMs);
  try {
    const response = await fetch(`live?request=${encodeURIComponent(JSON.stringify(request))}`, {
      headers: { accept: 'text/event-stream', ...authorization() },
      signal: AbortSignal.any([signal, silence.signal]),
    });
    if (!response.ok || response.body === null) throw await responseError(response);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      clearTimeout(timer);
      timer = setTimeout(endSilence, silenceLimitMs);
      const events = (text + value).split(/\r?\n\r?\n/);
      text = events.pop() ?? '';
      for (const event of events) handleEvent(event, onView);
    }
  } finally {
    clearTimeout(timer);
  }
}

function handleEvent(event: string, onView: (view: View) => void): void {
  const lines = event.split(/\r?\n/);
  const data = lines.filter((line) => line.startsWith('data:')).map((line) => line.slice(5));
  if (data.length === 0) return; // a keep-alive comment
  const content = JSON.parse(data.join('\n')) as unknown;
  if (lines.some((line) => /^event: ?problem$/.test(line)))
    throw errorOf((content as { readonly status: number }).status, content);
  onView(content as View);
}

/** Returns the error for an unsuccessful response. */
export async function responseError(response: Response): Promise<Error> {
  const content = (await response.json().catch(() => undefined)) as unknown;
  const error = errorOf(response.status, content);
  if (error instanceof RejectedError) error.mayPass = response.headers.has('retry-after');
  return error;
}

function errorOf(status: number, content: unknown): Error {
  const { error } = (content ?? {}) as { readonly error?: unknown };
  const text = typeof error === 'string' ? error : `The server responded with status ${status}.`;
  // A proxy responds with 408 after a timeout, and with 429 at a rate limit.
  const isTemporary = status < 400 || status >= 500 || status === 408 || status === 429;
  return isTemporary ? new Error(text) : new RejectedError(text);
}

function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const timer = setTimeout(wake, ms);
    signal.addEventListener('abort', wake);
  });
}
