import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type Conclave } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { errorMatching } from '../support/error-matching.js';

useVirtualClock();

let conclave: Conclave;

beforeAll(async () => {
  conclave = await connect('memory:');
});

afterAll(() => conclave.close());

const calls: Record<string, (options: never) => Promise<unknown>> = {
  put: (options) => conclave.store.put('k', 'v', options),
  get: (options) => conclave.store.get('k', options),
  remove: (options) => conclave.store.remove('k', options),
  txn: (options) => conclave.store.txn({}, options),
  compact: (options) => conclave.store.compact(1n, options),
  watch: (options) => conclave.store.watch('k', options).next(),
  'lease.grant': (options) => conclave.store.lease.grant({ ttlSeconds: 5 }, options),
  'lease.revoke': (options) => conclave.store.lease.revoke(1n, options),
  'lease.timeToLive': (options) => conclave.store.lease.timeToLive(1n, options),
  'lease.list': (options) => conclave.store.lease.list(options),
  'lease.keepAliveOnce': (options) => conclave.store.lease.keepAliveOnce(1n, options),
  'lease.keepAlive': (options) => conclave.store.lease.keepAlive(1n, options).next(),
};

it.each(Object.entries(calls))('store.%s rejects an unknown option and names it', async (name, call) => {
  const failure = call({ timeoutMS: 5 } as never);
  await expect(failure).rejects.toBeInstanceOf(TypeError);
  await expect(failure).rejects.toThrow(`store.${name}`.replace('store.lease', 'lease'));
  await expect(failure).rejects.toThrow('"timeoutMS"');
});

it('store.txn rejects a misspelled branch instead of treating it as empty', async () => {
  await expect(conclave.store.txn({ than: [] } as never)).rejects.toThrow(errorMatching(TypeError, '"than"'));
});

it.each(['revoke', 'timeToLive', 'keepAliveOnce'] as const)('lease.%s requires a bigint', async (method) => {
  await expect(conclave.store.lease[method](5 as never)).rejects.toThrow(
    errorMatching(TypeError, /lease.*bigint/),
  );
});
