import type { Mutant } from './mutant.js';

const summary = 'src/client/logging/error-summary.ts';

export const loggingMutants: readonly Mutant[] = [
  {
    name: 'logging: all clients report to the logger of the latest client',
    file: 'src/base/reporter.ts',
    find: 'this.#listeners = listeners;',
    replace: 'this.#listeners = Object.assign(Reporter, listeners) as Listeners;',
    test: 'logging-1',
  },
  {
    name: 'logging: the message of a schema or a parser is logged',
    file: summary,
    find: 'chain.some(quotesValue)',
    replace: 'false',
    test: 'logging-2',
  },
  {
    name: 'logging: a message that repeats a parse error is logged',
    file: summary,
    find: 'chain.some(quotesValue)',
    replace: 'quotesValue(error)',
    test: 'logging-2',
  },
  {
    name: 'logging: an object that a handler process sent as a string is logged',
    file: summary,
    find: 'isProse(error) ?',
    replace: "typeof error === 'string' ?",
    test: 'logging-2',
  },
  {
    name: 'logging: an object that crashed a handler process is logged',
    file: summary,
    find: 'if (quotesCause(error)) return true;',
    replace: '',
    test: 'logging-2',
  },
  {
    name: 'logging: the credentials in a URL are logged',
    file: summary,
    find: 'sanitize(error.message)',
    replace: 'error.message',
    test: 'logging-2',
  },
  {
    name: 'logging: the fields and causes of an error are logged',
    file: 'src/client/logging/event-log.ts',
    find: 'summarizeError(error)',
    replace: 'error',
    test: 'logging-2',
  },
  {
    name: 'logging: the error of a logger reaches the library',
    file: 'src/client/logging/logger.ts',
    find: 'new Promise((resolve) => resolve(write())).catch(() => {});',
    replace: 'write();',
    test: 'logging-3',
  },
  {
    name: 'logging: an outage floods the log',
    file: 'src/client/logging/throttle.ts',
    find: '++window.count <= call.perMinute',
    replace: 'true',
    test: 'logging-4',
  },
  {
    name: 'logging: a failing queue hides the failures of another',
    file: 'src/client/logging/event-log.ts',
    find: 'JSON.stringify({ scope })',
    replace: 'message',
    test: 'logging-per-queue',
  },
  {
    name: 'logging: every failing queue adds a full limit of lines',
    file: 'src/client/logging/event-log.ts',
    find: 'key: message',
    replace: 'key: JSON.stringify([message, scope])',
    test: 'logging-shared-limit',
  },
  {
    name: 'logging: a client closes without reporting its dropped lines',
    file: 'src/client/conclave.ts',
    find: 'reporter.flush();',
    replace: '',
    test: 'logging-flush',
  },
  {
    name: 'logging: a worker that lost its claim publishes the attempt that maintenance publishes too',
    file: 'src/queue/worker/settle.ts',
    find: "if (result === 'applied') settlement.reportApplied();",
    replace: 'settlement.reportApplied();',
    test: 'job-failures-1',
  },
  {
    name: 'logging: console.log shows the value of a delivery',
    file: 'src/core/hold/hold.ts',
    find: 'inspectedAsJson(this.prototype);',
    replace: '',
    test: 'job-failures-2',
  },
];
