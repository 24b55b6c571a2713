import type { SchemaResult, StandardSchema } from '../../../src/index.js';

/** The configuration value that the tests use. */
export interface Limits {
  readonly rate: number;
  readonly burst: number;
}

/** The stored form of `Limits`, in which `burst` is optional. */
export interface LimitsInput {
  readonly rate: number;
  readonly burst?: number;
}

function check(value: unknown): SchemaResult<Limits> {
  if (typeof value !== 'object' || value === null) return { issues: [{ message: 'expected an object' }] };
  const { rate, burst = 1 } = value as Partial<Limits>;
  if (typeof rate !== 'number') return { issues: [{ message: 'expected a number', path: ['rate'] }] };
  return { value: { rate, burst } };
}

/** A schema that validates synchronously. */
export const limits: StandardSchema<LimitsInput, Limits> = {
  '~standard': { version: 1, vendor: 'test', validate: check },
};

/** A schema that validates asynchronously. */
export const limitsLater: StandardSchema<LimitsInput, Limits> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => Promise.resolve().then(() => check(value)),
  },
};
