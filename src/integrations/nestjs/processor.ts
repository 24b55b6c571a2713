import { inspect } from 'node:util';
import { checkOptions } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import type { QueueOptions, TypedQueueOptions, WorkOptions } from '../../index.js';
import { decoratorText, handlerDecorator } from './handler.js';

export interface ProcessorOptions extends Pick<WorkOptions, 'concurrency' | 'prefetch' | 'rate'> {
  /**
   * The options for `conclave.queue`, such as `schema` or `timeoutMs`. `maxSize` and `reuseId` apply when a job
   * is enqueued, so they only cause a warning here.
   */
  readonly queue?: QueueOptions | TypedQueueOptions | undefined;
}

/** The queue options that only `enqueue` reads. */
const producerOptions = ['maxSize', 'reuseId'] as const;

/**
 * Calls a method with the `Delivery` of each job in a queue, as `queue.work` does. The return value becomes
 * the job's result. If the method throws, the error is logged and the attempt fails.
 */
export function Processor(name: string, options: ProcessorOptions = {}): MethodDecorator {
  checkOptions(options, ['concurrency', 'prefetch', 'rate', 'queue'], '@Processor');
  const { queue: queueOptions, ...workOptions } = options;
  return handlerDecorator('@Processor', name, ({ conclave, call, onError }) => {
    const queue = conclave.queue(name, queueOptions);
    warnOfProducerOptions(name, queueOptions);
    return [(loopOptions) => queue.work(call, { ...workOptions, ...loopOptions, onError })];
  });
}

function warnOfProducerOptions(name: string, options: QueueOptions = {}): void {
  const ignored = producerOptions.filter((option) => options[option] !== undefined);
  if (ignored.length === 0) return;
  const values = ignored.map((option) => `${option}: ${inspect(options[option])}`).join(', ');
  warnOnce(
    `${decoratorText('@Processor', name)} ignores queue: { ${values} }, which applies when a job is enqueued. ` +
      `Move it to the code that enqueues: conclave.queue(${JSON.stringify(name)}, { ${values} }).enqueue(...)`,
  );
}
