import { checkOptions } from '../base/wait.js';
import type { QueueOptions, WorkOptions } from '../index.js';
import { handlerDecorator } from './handler.js';

export interface ProcessorOptions extends Pick<WorkOptions, 'concurrency' | 'prefetch' | 'rate'> {
  /** The options for `conclave.queue`, such as `schema` or `timeoutMs`. */
  readonly queue?: QueueOptions;
}

/**
 * Calls a method with the `Delivery` of each job in a queue, as `queue.work` does. The return value becomes
 * the job's result. If the method throws, the error is logged and the attempt fails.
 */
export function Processor(name: string, options: ProcessorOptions = {}): MethodDecorator {
  checkOptions(options, ['concurrency', 'prefetch', 'rate', 'queue'], '@Processor');
  const { queue: queueOptions, ...workOptions } = options;
  return handlerDecorator('@Processor', name, ({ conclave, call, onError }) => {
    const queue = conclave.queue(name, queueOptions);
    return [(loopOptions) => queue.work(call, { ...workOptions, ...loopOptions, onError })];
  });
}
