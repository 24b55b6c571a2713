// The adapter for redis-semaphore. It uses the default settings, except for the acquire timeout.
import { load } from '../comparison/cache.js';

const { Mutex, Semaphore } = load('redis-semaphore');
const { Redis } = load('redis-semaphore', 'ioredis');

async function withLock(lock, work) {
  await lock.acquire();
  await work();
  await lock.release();
}

export function open(address) {
  const redis = new Redis(address);
  const options = { acquireTimeout: 60_000 };
  const session = {
    lock: (name, work) => withLock(new Mutex(redis, name, options), work),
    semaphore: (name, work, { permits }) => withLock(new Semaphore(redis, name, permits, options), work),
  };
  return { openSession: () => session, close: () => redis.quit() };
}
