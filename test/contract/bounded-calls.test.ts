import { describe, it } from 'vitest';
import { isFullSize } from '../support/full-size.js';
import { isFormat2 } from '../support/queue-format.js';
import { methods, nonBlockingMethods, queuedMethods } from './calls.js';
import { checkLatency, checkOutage, checkRestart, outages } from './outage.js';
import { forQueueFormat } from './queue-formats.js';

const count = isFullSize ? 1_000 : 20;

describe.each(outages)('while the network $network and the session $session', (outage) => {
  const sample = forQueueFormat(methods).filter(
    (_, i) => isFullSize || isFormat2() || outages[i % outages.length] === outage,
  );
  it.each(sample)('$name ends in time or keeps waiting', (method) => checkOutage(method, outage, count));
});

describe.each([15_000, 60_000])('with a long timeout and a TTL of %d ms', (sessionTtlMs) => {
  it.each(forQueueFormat(nonBlockingMethods))('$name outlasts a restart of etcd', (method) =>
    checkRestart(method, sessionTtlMs),
  );
});

describe('calls that wait for each other', () => {
  it.each(forQueueFormat(queuedMethods))('$name does not pile up in an outage', (method) =>
    checkOutage(method, { network: 'drops responses', session: 'expires' }, isFullSize ? count : 200),
  );

  it.each(forQueueFormat(queuedMethods))('$name succeeds on a distant etcd', (method) =>
    checkLatency(method, count),
  );
});
