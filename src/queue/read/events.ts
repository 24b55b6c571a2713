import { isConclaveError } from '../../base/errors.js';
import { encodeName } from '../../base/keys.js';
import { serializable } from '../../base/serializable.js';
import { checkOptions, Wait } from '../../base/wait.js';
import { prefix } from '../../store/model/operations.js';
import { type JobStreamEvent, watchJob, whenReadable } from './watch-job.js';
import { type QueueChange, eventsIn } from './job-events.js';
import type { QueueContext } from '../model/context.js';
import { type JobId, toJobId } from '../model/job-id.js';

/** An event that `Queue.events` yields. */
export type QueueEvent<Result = unknown> = { readonly revision: bigint } & (
  | QueueChange<Result>
  /** The first event. The stream reports the changes after this revision. */
  | { readonly kind: 'watching' }
  /** etcd compacted its history up to this revision before it was read, so events may be missing. */
  | { readonly kind: 'missed' }
);

/** The options of `Queue.events`. */
export interface QueueEventsOptions {
  /** Closes the stream, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of `Queue.events` for a single job. */
export interface JobStreamOptions extends QueueEventsOptions {
  /** The job to watch. `undefined` throws, so that a missing id cannot select the events of all jobs. */
  readonly id: JobId;
}

type Stream<Event> = AsyncGenerator<Event, void, undefined>;

/** See `Queue.events`. */
export function queueEvents(
  context: QueueContext,
  options: QueueEventsOptions | JobStreamOptions,
): Stream<QueueEvent | JobStreamEvent> {
  const what = `${context.layout.title}: events`;
  checkOptions(options, ['id', 'signal'], what);
  if (!('id' in options)) return untilAborted(context, options, (signal) => watchQueue(context, signal));
  const id = toJobId(options.id, what);
  encodeName(id, `${what}: id`); // rejects an invalid id before the stream is read
  return untilAborted(context, options, (signal) => watchJob(context, id, signal));
}

/** Runs a stream with a signal that also aborts when the client closes. */
async function* untilAborted<Event>(
  { client, layout }: QueueContext,
  { signal }: QueueEventsOptions,
  open: (signal: AbortSignal) => Stream<Event>,
): Stream<Event> {
  const wait = Wait.start(client.runtime, { signal }, `${layout.title}: events`);
  wait.abortOn(client.closing);
  try {
    yield* open(wait.signal);
  } finally {
    wait.end();
  }
}

async function* watchQueue(context: QueueContext, signal: AbortSignal): Stream<QueueEvent> {
  const { client, layout, form } = context;
  let startRevision = 0n;
  while (true) {
    signal.throwIfAborted();
    const decode = form.changeDecoder(context, signal);
    try {
      for await (const notice of client.store.watch(prefix(layout.prefix), { startRevision, signal })) {
        const { kind, revision } = notice;
        if (kind === 'progress') continue;
        if (kind === 'events') {
          startRevision = revision + 1n;
          const jobs = await decode(revision, notice.events);
          const changes = jobs ? eventsIn(layout, notice.events, jobs) : [{ kind: 'missed' } as const];
          for (const change of changes) yield serializable({ revision, ...change });
        } else if (startRevision === 0n) {
          if (await waitedForConversion(context, signal)) break; // the events until then have format 1
          startRevision = revision + 1n;
          yield serializable({ revision, kind: 'watching' });
        }
      }
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED')) throw error;
      startRevision = error.compactRevision + 1n;
      yield serializable({ revision: error.compactRevision, kind: 'missed' });
    }
  }
}

/** Waits until the queue is converted. @returns whether that may have happened during the call */
async function waitedForConversion(context: QueueContext, signal: AbortSignal): Promise<boolean> {
  let attempts = 0;
  const convert = async (): Promise<boolean | undefined> => {
    attempts++;
    return context.form.migration?.convertIfOld(context, signal);
  };
  return (await whenReadable(context, convert, signal)) === true || attempts > 1;
}
