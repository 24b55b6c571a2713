import type { View, ViewRequest } from '../../overview/views.js';
import { authorization } from './token.js';

/** The server sends at least a comment every 15 s. */
const silenceLimitMs = 40_000;
const retryMs = 2_000;

export interface Listener {
  readonly onView: (view: View) => void;
  /** The server is away; it is asked again until the signal ends that. */
  readonly onLost: (reason: string) => void;
  /** It has said no, and would say so again. */
  readonly onRejected: (reason: string) => void;
}

/** A rejection: asking again would not help. */
class RejectedError extends Error {}

/** Follows a view until the signal ends it, through all connections that takes. */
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
    if (isOver(signal)) return;
    if (reason instanceof RejectedError) {
      listener.onRejected(reason.message);
      return;
    }
    // A server that is started again, or a proxy that ends old connections, is nothing to speak of.
    if (!isFirst) listener.onLost(reason instanceof Error ? reason.message : 'The connection was closed.');
    await sleep(isFirst ? 100 : retryMs, signal);
    isFirst = false;
  }
}

/** Asked again after waiting: the compiler would take the first answer for good. */
function isOver(signal: AbortSignal): boolean {
  return signal.aborted;
}

/** Resolves when the server has ended the stream. */
async function readStream(
  request: ViewRequest,
  signal: AbortSignal,
  onView: (view: View) => void,
): Promise<void> {
  const silence = new AbortController();
  const endSilence = (): void => silence.abort(new Error('No data received for 40 s.'));
  let timer = setTimeout(endSilence, silenceLimitMs);
  try {
    const response = await fetch(`live?request=${encodeURIComponent(JSON.stringify(request))}`, {
      headers: { accept: 'text/event-stream', ...authorization() },
      signal: AbortSignal.any([signal, silence.signal]),
    });
    if (!response.ok || response.body === null) throw await failureOf(response);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      clearTimeout(timer);
      timer = setTimeout(endSilence, silenceLimitMs);
      const events = (text + value).split(/\r?\n\r?\n/);
      text = events.pop() ?? '';
      for (const event of events) hear(event, onView);
    }
  } finally {
    clearTimeout(timer);
  }
}

function hear(event: string, onView: (view: View) => void): void {
  const lines = event.split(/\r?\n/);
  const data = lines.filter((line) => line.startsWith('data:')).map((line) => line.slice(5));
  if (data.length === 0) return; // a comment, to show that the server is there
  const content = JSON.parse(data.join('\n')) as unknown;
  if (lines.some((line) => /^event: ?problem$/.test(line)))
    throw errorOf((content as { readonly status: number }).status, content);
  onView(content as View);
}

/** What an answer says that is none of those hoped for. */
export async function failureOf(response: Response): Promise<Error> {
  const content = (await response.json().catch(() => undefined)) as unknown;
  return errorOf(response.status, content);
}

function errorOf(status: number, content: unknown): Error {
  const { error } = (content ?? {}) as { readonly error?: unknown };
  const text = typeof error === 'string' ? error : `The server responded with status ${status}.`;
  return status >= 400 && status < 500 ? new RejectedError(text) : new Error(text);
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
