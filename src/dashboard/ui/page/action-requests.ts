import { numberText } from '../../../base/format.js';
import type { ActionReport, BulkAction, BulkScope, UiAction } from '../action.js';
import { authorization } from './token.js';
import { responseError } from './view-stream.js';

/** A request to stop can overtake its action, or reach another replica of the server. */
const stopAttempts = 4;
const stopIntervalMs = 500;
const stopTimeoutMs = 2_000;

/** Counts the jobs that a bulk action would apply to. */
export async function countScope(action: BulkAction, signal: AbortSignal): Promise<BulkScope> {
  const response = await post('count', action, signal);
  if (!response.ok) throw await responseError(response);
  return (await response.json()) as BulkScope;
}

/** An action that was sent to the server. */
export class RunningAction {
  /** Resolves with a sentence that describes the result. */
  readonly result: Promise<string>;
  readonly #action: UiAction;
  readonly #connection = new AbortController();
  #progress = 0;
  #isSettled = false;

  private constructor(action: UiAction, onProgress: (count: number) => void) {
    this.#action = action;
    this.result = this.#send(onProgress).finally(() => {
      this.#isSettled = true;
    });
  }

  static start(action: UiAction, onProgress: (count: number) => void): RunningAction {
    return new RunningAction(action, onProgress);
  }

  /**
   * Stops a bulk action, whose `result` then has the exact count. If the server does not confirm that, it
   * disconnects, which stops the action too. Never rejects.
   */
  async stop(): Promise<void> {
    for (let attempt = 0; attempt < stopAttempts && !this.#isSettled; attempt++) {
      const response = await post('stop', this.#action, AbortSignal.timeout(stopTimeoutMs)).catch(() => {});
      if (response?.status === 204) return;
      await new Promise((resolve) => setTimeout(resolve, stopIntervalMs));
    }
    this.#connection.abort();
  }

  async #send(onProgress: (count: number) => void): Promise<string> {
    const response = await post('do', this.#action, this.#connection.signal).catch(() => undefined);
    if (response?.ok === false) throw await responseError(response);
    for await (const report of reportsIn(response)) {
      if ('text' in report) return report.text;
      if ('error' in report) throw new Error(report.error);
      this.#progress = report.progress;
      onProgress(report.progress);
    }
    throw new Error(
      this.#progress === 0
        ? 'The server did not respond, so the change may have been made. Check the current state before you retry.'
        : `The connection to the server was closed after at least ${numberText(this.#progress)} had been changed. ` +
            'The server stops when it detects that. Check the current state before you retry.',
    );
  }
}

function post(route: string, action: UiAction, signal: AbortSignal): Promise<Response> {
  const headers = { 'content-type': 'application/json', 'x-conclave': '1', ...authorization() };
  return fetch(route, { method: 'POST', headers, body: JSON.stringify(action), signal });
}

/** Yields the lines of a response, until it ends, breaks off or has something else, such as a proxy's login page. */
async function* reportsIn(response: Response | undefined): AsyncGenerator<ActionReport, void, undefined> {
  const reader = response?.body?.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let rest = ''; reader;) {
      const { done, value = '\n' } = await reader.read();
      const lines = (rest + value).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) if (line !== '') yield JSON.parse(line) as ActionReport;
      if (done) return;
    }
  } catch {
    // The caller reports that the result is missing.
  }
}
