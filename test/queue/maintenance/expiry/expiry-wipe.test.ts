import { expect, it } from 'vitest';
import { Conclave } from '../../../../src/client/conclave.js';
import { get, put } from '../../../../src/store/model/operations.js';
import type { Transport } from '../../../../src/store/transport.js';
import { Engine } from '../../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../../src/transport/memory/transport.js';
import { ManualRuntime } from '../../../store/manual-runtime.js';

const minute = 60_000;

it('if etcd is wiped during a sweep, new results do not inherit the ages of old revisions', async () => {
  const runtime = new ManualRuntime();
  const [old, wiped] = [new Engine({ runtime }), new Engine({ runtime })];
  for (let i = 0; i < 100; i++) old.execute('put', put('other', ''));
  let present = new MemoryTransport(old);
  let wipesAtGrant = false;
  const transport: Transport = {
    endpoints: present.endpoints,
    unary: (endpoint, method, request, options) => {
      if (wipesAtGrant && method === 'leaseGrant') {
        wipesAtGrant = false;
        void present.close();
        present = new MemoryTransport(wiped);
      }
      return present.unary(endpoint, method, request, options);
    },
    watchStream: (...args) => present.watchStream(...args),
    keepAliveStream: (...args) => present.keepAliveStream(...args),
    reset: (endpoint) => present.reset(endpoint),
    close: () => present.close(),
  };
  const conclave = Conclave.over(transport, { runtime, sessionTtlMs: 10 * minute });
  const queue = conclave.queue('q', { keepMs: 60 * minute });
  queue.work(() => {}).catch(() => {});
  await Promise.all([queue.enqueue(null, { id: 'a' }), runtime.advance(50 * minute)]);

  old.raftTerm++;
  old.extendLeases();
  wipesAtGrant = true;
  const isWiped = (): boolean => !wipesAtGrant;
  for (let seconds = 0; seconds < 600 && !isWiped(); seconds++) await runtime.advance(1_000);
  await Promise.all([queue.enqueue(null, { id: 'b' }), runtime.advance(59 * minute)]);

  expect(wiped.execute('get', get('conclave/queue/q/result/b')).count).toBe(1);
  await Promise.all([conclave.close(), runtime.advance(minute)]);
});
