import type { StandardSchema } from '../../../src/index.js';
import type { WorkloadContext } from './workload.js';

export function isValid(value: unknown): value is string {
  return typeof value === 'string' && value.startsWith('valid/');
}

/** Returns a schema for `isValid`. It takes a random time, so that validations finish out of order. */
export function slowSchema(context: WorkloadContext): StandardSchema<string> {
  const validate = async (value: unknown) => {
    await context.pause(context.random.between(0, 40));
    return isValid(value) ? { value } : { issues: [{ message: 'is not valid' }] };
  };
  return { '~standard': { version: 1, vendor: 'simulation', validate } };
}
