import { describe, it } from 'vitest';
import { isFullSize } from '../support/full-size.js';
import { methods, queuedMethods } from './calls.js';
import { checkBurst, checkOutage, outages } from './outage.js';

const count = isFullSize ? 1_000 : 20;

describe.each(outages)('while the network $network and the session $session', (outage) => {
  const sample = methods.filter((_, i) => isFullSize || outages[i % outages.length] === outage);
  it.each(sample)('$name ends in time or keeps waiting', (method) => checkOutage(method, outage, count));
});

describe('calls that wait for each other', () => {
  it.each(queuedMethods)('$name does not pile up in an outage', (method) =>
    checkOutage(method, { network: 'drops responses', session: 'expires' }, isFullSize ? count : 200),
  );

  it.each(queuedMethods)('$name succeeds on a slow etcd', (method) => checkBurst(method, count));
});
