/** Selects the format of job queues. It runs before every file, so no file inherits the format of an earlier one. */
import { expect } from 'vitest';
import { formatSwitch } from '../../../src/queue/format.js';

const isOfLists = /[\\/]test[\\/]queue[\\/]lists[\\/]/.test(expect.getState().testPath ?? '');

Reflect.set(globalThis, formatSwitch, isOfLists ? 2 : Number(process.env['TEST_QUEUE_FORMAT'] ?? 1));
