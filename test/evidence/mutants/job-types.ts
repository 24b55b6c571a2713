import type { Mutant } from './mutant.js';

export const jobTypeMutants: readonly Mutant[] = [
  {
    name: 'queue: a job of an unknown type passes validation',
    file: 'src/queue/model/job-types.ts',
    find: '!Object.hasOwn(types, type)',
    replace: 'false',
    test: 'unknown-type',
  },
  {
    name: 'queue: a job is acknowledged without a handler',
    file: 'src/queue/worker/job-handlers.ts',
    find: 'if (handler) return handler(delivery);',
    replace: 'if (type) return handler?.(delivery);',
    test: 'late-type',
  },
  {
    name: 'queue: a schema changes the type of a job',
    file: 'src/queue/model/job-types.ts',
    find: "value['type'] === type",
    replace: "'type' in value",
    test: 'type-restored',
  },
];
