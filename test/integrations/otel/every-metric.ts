import { report } from '../../../src/base/diagnostics.js';
import { Observed, type Point } from './observed.js';

/** Exercises successes and failures of every kind, and returns the data points that were emitted. */
export async function everyMetric(): Promise<readonly Point[]> {
  await using seen = await Observed.open();
  const { world, client } = seen;
  const queue = client.queue('mails', { maxSize: 1 });
  await queue.enqueue('first', { attempts: 1 });
  await world.run(queue.enqueue('too many').catch(() => {}));
  await seen.work(() => Promise.reject(new Error('no')));
  world.dropRequest(client, { method: 'get' });
  await world.run(client.store.get('anything'));
  const mutex = client.mutex('m');
  await mutex.acquire();
  await world.run(mutex.acquire({ timeoutMs: 10 }).catch(() => {}));
  world.pause(client); // until after the next renewal is due
  await world.advance(6_000);
  world.resume(client);
  await world.advance(10_000);
  await world.expireSession(client);
  await world.advance(1_000);
  report('conclave:other-store', () => ({ revision: 1n, known: 9n })); // a World cannot replace its cluster
  return await seen.reader.points();
}
