import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Conclave, connect } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

let conclave: Conclave;

beforeAll(async () => {
  conclave = await connect('memory:');
});
afterAll(() => conclave.close());

/**
 * Values from process.env are strings, and plain JavaScript has no type check to catch that before the call.
 */
const five = '5000' as unknown as number;

const calls: Record<string, () => unknown> = {
  'connect({ sessionTtlMs })': () => connect({ endpoints: 'memory:', sessionTtlMs: five }),
  'connect({ dialTimeoutMs })': () => connect({ endpoints: 'memory:', dialTimeoutMs: five }),
  'connect({ dialTimeoutMs }) to etcd': () => connect({ endpoints: 'localhost:1', dialTimeoutMs: five }),
  'withSession({ ttlMs })': () => conclave.withSession({ ttlMs: five }),
  'health({ timeoutMs })': () => conclave.health({ timeoutMs: five }),
  'close({ drainTimeoutMs })': () => conclave.close({ drainTimeoutMs: five }),
  'mutex.acquire({ timeoutMs })': () => conclave.mutex('m').acquire({ timeoutMs: five }),
  'mutex({ lockDelayMs })': () => conclave.mutex('m', { lockDelayMs: five }),
  'semaphore({ limit })': () => conclave.semaphore('s', { limit: five }),
  'semaphore.acquire({ permits })': () => conclave.semaphore('s').acquire({ permits: five }),
  'rateLimiter({ max })': () => conclave.rateLimiter('r', { max: five, perMs: 5 }),
  'rateLimiter({ perMs })': () => conclave.rateLimiter('r', { max: 5, perMs: five }),
  'election.campaign({ priority })': () => conclave.election('e').campaign('me', { priority: five }),
  'cyclicBarrier({ parties })': () => conclave.cyclicBarrier('b', { parties: five }),
  'group.shards(count)': () => conclave.group('g').shards(five),
  'queue({ attempts })': () => conclave.queue('q', { attempts: five }),
  'queue({ timeoutMs })': () => conclave.queue('q', { timeoutMs: five }),
  'queue({ keepMs })': () => conclave.queue('q', { keepMs: five }),
  'queue({ backoff })': () => conclave.queue('q', { backoff: { minMs: five } }),
  'enqueue({ delayMs })': () => conclave.queue('q').enqueue('', { delayMs: five }),
  'enqueue({ priority })': () => conclave.queue('q').enqueue('', { priority: five }),
  'schedule({ everyMs })': () => conclave.queue('q').schedule('s', { everyMs: five }, ''),
  'work({ concurrency })': () => conclave.queue('q').work(async () => {}, { concurrency: five }),
  'queue.clear({ olderThanMs })': () => conclave.queue('q').clear({ olderThanMs: five }),
  'queue.jobs({ limit })': () => conclave.queue('q').jobs({ limit: five }),
  'store.get({ limit })': () => conclave.store.get('k', { limit: five }),
  'lease.grant({ ttlSeconds })': () => conclave.store.lease.grant({ ttlSeconds: five }),
  'lease.keepAlive({ ttlSeconds })': () => conclave.store.lease.keepAlive(1n, { ttlSeconds: five }).next(),
  'requestRelease({ deadlineMs })': () => conclave.requestRelease('mutex', 'm', { deadlineMs: five }),
  'atomically({ maxAttempts })': () => conclave.atomically(async () => {}, { maxAttempts: five }),
};

it.each(Object.entries(calls))('%s rejects the string "5000" with TypeError', async (_name, call) => {
  const result = (async () => call())();
  await expect(result).rejects.toThrow(TypeError);
  await expect(result).rejects.toThrow('"5000"');
});
