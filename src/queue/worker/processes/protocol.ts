import type { Compare, Op } from '../../../store/model/operations.js';
import type { Delivery, PostponeOptions } from '../delivery.js';
import type { PackedError } from './packed-error.js';
import type { PackedJson } from './packed-json.js';
import type { TsNodeSetup } from './ts-node.js';

/**
 * The file descriptor of a pipe from the parent to the child's watchdog. Each line is the child's deadline,
 * by the watchdog's `sharedClockMs`. A duration would be extended by the time spent in transit. The pipe
 * closes when the parent exits.
 */
export const lifelineFd = 4;

export type JobFields = Pick<
  Delivery,
  | 'id'
  | 'value'
  | 'group'
  | 'attempt'
  | 'isLastAttempt'
  | 'enqueuedAt'
  | 'schedule'
  | 'scheduledAt'
  | 'key'
  | 'fencingToken'
>;

/**
 * What a handler returned, or which of the parent's errors it threw: `'stopped'` if it reacted to `stopping`, and
 * `'result rejected'` for the error with which `ack` rejected its result.
 */
export type RunOutcome = PackedJson | 'stopped' | 'result rejected';

/** The calls from the parent to the child, which runs one job at a time. */
export interface ChildCalls {
  startWatchdog(program: string): void;
  /** Returns the watchdog's `sharedClockMs`. */
  readClock(): number;
  load(url: string, tsNode: TsNodeSetup | undefined): void;
  run(job: JobFields, guard: readonly Compare[]): RunOutcome;
  /** @param call the number that the child passed to `step` */
  runStep(call: number): PackedJson;
  /** Aborts the delivery's `stopping`. */
  stop(reason: PackedError): void;
  /** Aborts the delivery's `signal`, and with it `stopping`. */
  abort(reason: PackedError, state: { readonly isCancelled: boolean }): void;
  exit(): void;
}

/** The calls from the child to the parent, which applies them to the current delivery. */
export interface ParentCalls {
  ack(result: PackedJson): void;
  retry(options: object, error: PackedError): void;
  fail(error: PackedError): void;
  postpone(options: PostponeOptions): void;
  release(): void;
  progress(value: PackedJson): void;
  /**
   * Returns `'unstored'` if the step ran and resolves with its own value, which only the child has.
   *
   * @param call identifies the step's function in the child
   */
  step(name: string, call: number): { readonly result: unknown } | 'unstored';
  commit(ops: readonly Op[]): unknown;
  /** Reports the uncaught error that is about to crash the process. */
  crashing(error: PackedError): void;
}
