import { formatSwitch } from '../../../src/queue/format.js';

Reflect.set(globalThis, formatSwitch, Number(process.env['TEST_QUEUE_FORMAT'] ?? 1));
