import { describe, it } from 'vitest';
import { isFullSize } from '../support/full-size.js';
import { isFormat2 } from '../support/queue-format.js';
import { checkBurst } from './burst.js';
import { methods, nonBlockingMethods } from './calls.js';
import { forQueueFormat } from './queue-formats.js';

/** These retry for as long as their session lasts, but do not wait for other processes either. */
const underHolds = methods.filter(({ name }) => /: (release|proclaim|ack|step|progress)$/.test(name));
const all = forQueueFormat([...nonBlockingMethods, ...underHolds]);

describe.each([
  { resources: 'one', title: 'one resource', offset: 0 },
  { resources: 'many', title: 'a resource each', offset: 3 },
] as const)('a burst of calls on $title', ({ resources, offset }) => {
  const sample = all.filter((_, i) => isFullSize || isFormat2() || i % 6 === offset);
  it.each(sample)('$name succeeds on a slow etcd', (method) => checkBurst(method, resources));
});
