import { isConclaveError } from '../../base/errors.js';
import { serializable } from '../../base/serializable.js';
import { checkOptions, Wait } from '../../base/wait.js';
import { prefix } from '../../store/model/operations.js';
import { type QueueChange, eventsIn } from './job-events.js';
import type { QueueContext } from '../model/context.js';

/** An event that `Queue.events` yields. */
export type QueueEvent = { readonly revision: bigint } & (
  | QueueChange
  /** The first event. Every change after this revision follows it. */
  | { readonly kind: 'watching' }
  /** etcd compacted its history up to this revision before it was read, so events may be missing. */
  | { readonly kind: 'missed' }
);

/** The options of `Queue.events`. */
export interface QueueEventsOptions {
  /** Closes the stream, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** See `Queue.events`. */
export function queueEvents(
  context: QueueContext,
  options: QueueEventsOptions,
): AsyncGenerator<QueueEvent, void, undefined> {
  checkOptions(options, ['signal'], `${context.layout.title}: events`);
  return allEvents(context, options.signal);
}

async function* allEvents(
  { client, layout }: QueueContext,
  signal: AbortSignal | undefined,
): AsyncGenerator<QueueEvent, void, undefined> {
  const { store, runtime } = client;
  const wait = Wait.start(runtime, { signal }, `${layout.title}: events`);
  wait.abortOn(client.closing);
  let startRevision = 0n;
  try {
    while (true) {
      wait.signal.throwIfAborted();
      try {
        const options = { startRevision, signal: wait.signal };
        for await (const notice of store.watch(prefix(layout.prefix), options)) {
          const { kind, revision } = notice;
          if (kind === 'progress') continue;
          if (kind === 'events') {
            startRevision = revision + 1n;
            for (const change of eventsIn(layout, notice.events)) yield serializable({ revision, ...change });
          } else if (startRevision === 0n) {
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
  } finally {
    wait.end();
  }
}
