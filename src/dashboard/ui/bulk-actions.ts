/*
 * A bulk action can take minutes. Its dialog first counts the jobs, and the action carries the revision of that count.
 * The response then reports progress until the action finishes, fails or is stopped.
 */
import { counted } from '../../base/format.js';
import type { Timer } from '../../base/runtime.js';
import { errorMessage } from '../../base/thrown.js';
import type { Conclave, Queue } from '../../index.js';
import { type BulkControl, bulkControl, type BulkCounts, countFinished } from '../../queue/read/index.js';
import type { ActionReport, BulkAction, BulkScope } from './action.js';
import { groupOf, subjectOf } from './actions.js';
import { commonHeaders } from './responses.js';

/** Progress is sent even if it is unchanged, because proxies close idle connections. */
const progressMs = 250;

/** Counts what an action would apply to now. @param conclave a client in the action's namespace */
export async function countScope(conclave: Conclave, action: BulkAction): Promise<BulkScope> {
  if (action.state === 'finished') {
    const { revision, ...counts } = await countFinished(conclave.store, action.thing);
    return { ...counts, revision: String(revision) };
  }
  const state = await conclave.queue(action.thing.name).inspect(groupOf(action));
  const jobs = action.do === 'cancel' ? state.ready + state.grouped + state.delayed + state.held : state.dead;
  return { jobs, records: 0, revision: String(state.revision) };
}

/** The bulk actions that this server is running. */
export class BulkActions {
  readonly #running = new Map<AbortController, string>();

  /** Starts an action, and responds with one `ActionReport` per line. The action stops if the client disconnects. */
  start(conclave: Conclave, action: BulkAction): Response {
    const stopping = new AbortController();
    let counts: BulkCounts = { jobs: 0, records: 0 };
    let timer: Timer | undefined;
    let isDisconnected = false;
    const control: BulkControl = {
      revision: action.revision === undefined ? undefined : BigInt(action.revision),
      onCounts: (latest) => {
        counts = latest;
      },
      stop: stopping.signal,
    };
    const body = new ReadableStream<Uint8Array>({
      start: (stream) => {
        const send = (report: ActionReport): void =>
          stream.enqueue(Buffer.from(`${JSON.stringify(report)}\n`));
        const sendProgress = (): void => {
          if ((stream.desiredSize ?? 0) > 0) send({ progress: counts.jobs + counts.records });
          timer = conclave.store.runtime.setTimer(progressMs, sendProgress, { background: true });
        };
        const run = async (): Promise<void> => {
          const report = await change(conclave.queue(action.thing.name), action, control).then(
            () => finished(action, counts),
            (error: unknown) =>
              error === stopping.signal.reason ? stopped(action, counts) : failed(action, counts, error),
          );
          this.#running.delete(stopping);
          timer?.cancel();
          if (isDisconnected) return;
          send(report);
          stream.close();
        };
        this.#running.set(stopping, JSON.stringify(action));
        sendProgress();
        void run();
      },
      cancel: () => {
        isDisconnected = true;
        stopping.abort();
      },
    });
    const headers = { 'content-type': 'application/jsonl', 'x-accel-buffering': 'no' };
    return new Response(body, { headers: { ...commonHeaders, ...headers } });
  }

  /** Stops an action after its current write. @returns false if it is not running on this server */
  stop(action: BulkAction): boolean {
    const wanted = JSON.stringify(action);
    const runs = [...this.#running].filter(([, each]) => each === wanted);
    for (const [stopping] of runs) stopping.abort();
    return runs.length > 0;
  }
}

function change(queue: Queue, action: BulkAction, control: BulkControl): Promise<number> {
  const options = { ...groupOf(action), [bulkControl]: control };
  if (action.do === 'cancel') return queue.clear(options);
  if (action.do === 'retry') return queue.deadLetters.retryAll(options);
  return action.state === 'finished'
    ? queue.clearFinished(options as object)
    : queue.deadLetters.dropAll(options);
}

function finished(action: BulkAction, counts: BulkCounts): ActionReport {
  if (counts.jobs + counts.records > 0) return { text: resultText(action, counts) };
  const why =
    action.state === 'finished'
      ? 'They are gone, or other jobs depend on them'
      : `They are no longer ${action.do === 'cancel' ? 'waiting' : 'dead letters'}${action.do === 'drop' ? '' : ', or cannot be read'}`;
  return { error: `None of these jobs was ${action.do === 'retry' ? 'retried' : 'deleted'}. ${why}.` };
}

function stopped(action: BulkAction, counts: BulkCounts): ActionReport {
  return { text: `Stopped. ${resultText(action, counts)}` };
}

/** The counts lack a write whose response was lost. */
function failed(action: BulkAction, counts: BulkCounts, error: unknown): ActionReport {
  const result = resultText(action, counts, 'at least ');
  return { error: `Did not finish. ${result} Repeat the action for the rest. Cause: ${errorMessage(error)}` };
}

function resultText(action: BulkAction, { jobs, records }: BulkCounts, bound = ''): string {
  const { do: verb, state } = action;
  const subject = subjectOf(action);
  if (state === 'finished')
    return `Deleted ${bound}${counted(jobs, 'retained outcome')} and ${counted(records, 'record')} of recent jobs from ${subject}.`;
  if (verb === 'cancel') return `Deleted ${bound}${counted(jobs, 'waiting job')} from ${subject}.`;
  const letters = bound + counted(jobs, 'dead-letter job');
  return verb === 'retry' ? `Moved ${letters} back to ${subject}.` : `Dropped ${letters} from ${subject}.`;
}
