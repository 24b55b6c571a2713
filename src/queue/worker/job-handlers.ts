import type { JobOutput, JobResult, JobTypeName, JobTypes } from '../model/job-types.js';
import type { Delivery } from './delivery.js';

/**
 * What a handler may return: the job's result, or nothing, as it does after it has settled the job with `ack`,
 * `retry` or `postpone`.
 */
// oxlint-disable-next-line typescript/no-invalid-void-type -- `undefined` would reject `return job.retry()`
export type HandlerResult<Result> = Result | void | PromiseLike<Result | void>;

/** The handler of `Queue.work`. Its return value is the job's result. */
export type JobHandler<T = unknown, Result = unknown> = (
  delivery: Delivery<T, Result>,
) => HandlerResult<Result>;

/** One handler for each job type of a queue. */
export type JobHandlers<Types extends JobTypes> = {
  readonly [Name in JobTypeName<Types>]: JobHandler<JobOutput<Types, Name>, JobResult<Types, Name>>;
};

/**
 * Returns the function to call for each job, given one function or one for each of the queue's `types`.
 *
 * @throws TypeError if it is neither
 */
export function toHandler(handler: unknown, types: JobTypes | undefined, what: string): JobHandler {
  if (typeof handler === 'function') return handler as JobHandler;
  const isObject = typeof handler === 'object' && handler !== null;
  if (isObject && types) return dispatchByType(types, handler, what);
  const hint = isObject ? '. To pass one handler for each job type, create the queue with types' : '';
  throw new TypeError(
    `${what} requires a function or a module URL, such as new URL('./handler.js', import.meta.url) or pathToFileURL(path)${hint}`,
  );
}

function dispatchByType(types: JobTypes, handlers: object, what: string): JobHandler {
  const byType = new Map<unknown, JobHandler>();
  const names = Object.keys(types);
  for (const name of names) {
    const handler: unknown = Reflect.get(handlers, name);
    if (typeof handler !== 'function')
      throw new TypeError(
        `${what}: job type ${JSON.stringify(name)} has no handler. Pass a function for each of ${names.join(', ')}.`,
      );
    byType.set(name, handler.bind(handlers) as JobHandler);
  }
  return (delivery) => {
    const { type } = delivery.value as JobOutput<JobTypes>;
    const handler = byType.get(type);
    if (handler) return handler(delivery);
    // The queue's schema rejects every type that is not in `types`.
    throw new TypeError(
      `${what}: job type ${JSON.stringify(type)} has no handler, because it was added to types after the worker started. Declare all types first.`,
    );
  };
}
