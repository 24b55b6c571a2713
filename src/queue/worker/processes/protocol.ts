import type { Compare, Op } from '../../../store/model/operations.js';
import type { ProcessDelivery } from './process-handler.js';
import type { PackedError } from './packed-error.js';
import type { PackedJson } from './packed-json.js';

/**
 * A pipe from the parent to the watchdog of the child. Each line says until when the child may run, by `sharedClockMs`: a duration
 * would grow by the time that it is under way. The end of the pipe says that the parent is gone.
 */
export const lifelineFd = 4;

export type JobFacts = Pick<
  ProcessDelivery,
  'id' | 'value' | 'attempt' | 'enqueuedAt' | 'key' | 'fencingToken'
>;

/** What the parent asks of the child, which has one job at a time. */
export interface ChildCalls {
  load(url: string, watchdog: string): void;
  run(job: JobFacts, guard: readonly Compare[]): PackedJson;
  /** @param call as in `step` */
  runStep(call: number): PackedJson;
  abort(reason: PackedError, state: { readonly isCancelled: boolean }): void;
  exit(): void;
}

/** What the child asks of the parent: the methods of the delivery that it runs. */
export interface ParentCalls {
  ack(result: PackedJson): void;
  retry(options: object, error: PackedError): void;
  fail(error: PackedError): void;
  postpone(options: { readonly delayMs: number }): void;
  release(): void;
  progress(value: PackedJson): void;
  /** @param call names the function that does the step */
  step(name: string, call: number): unknown;
  commit(ops: readonly Op[]): unknown;
  /** The process is about to end by an error that nobody has caught. */
  crashing(error: PackedError): void;
}
