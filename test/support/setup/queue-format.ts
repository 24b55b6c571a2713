/** Selects the format of job queues. It runs before every file, so no file inherits the format of an earlier one. */
import { expect } from 'vitest';
import { formatSwitch } from '../../../src/queue/format.js';

const isOfLists = /[\\/]test[\\/]queue[\\/]lists[\\/]/.test(expect.getState().testPath ?? '');

Reflect.set(globalThis, formatSwitch, isOfLists ? 2 : Number(process.env['TEST_QUEUE_FORMAT'] ?? 1));

const preload = `--import=data:text/javascript,globalThis[Symbol.for('${formatSwitch.description}')]=2`;
const nodeOptions = process.env['NODE_OPTIONS'] ?? '';
// Child processes have to use the same format.
if (process.env['TEST_QUEUE_FORMAT'] === '2' && !nodeOptions.includes(preload))
  process.env['NODE_OPTIONS'] = `${nodeOptions} ${preload}`.trim();
