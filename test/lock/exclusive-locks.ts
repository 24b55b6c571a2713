import type { Conclave, Hold, Lock } from '../../src/index.js';

type AnyLock = Pick<Lock<Hold>, 'acquire' | 'tryAcquire' | 'run' | 'tryRun'>;

/** Each kind of lock, configured to admit one holder. */
export const exclusiveLocks: [string, (client: Conclave) => AnyLock][] = [
  ['a mutex', (client) => client.mutex('m')],
  ['a multi-lock', (client) => client.multiLock(['m', 'n'])],
  ['a write lock', (client) => client.rwLock('l').write],
  ['a semaphore', (client) => client.semaphore('s', { limit: 1 })],
];
