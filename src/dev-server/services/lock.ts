import type { Engine } from '../../transport/memory/engine.js';
import { get, remove } from '../../store/model/operations.js';
import { TransportError } from '../../store/transport.js';
import type { Lock } from '../etcd-api.js';
import type { Service } from '../rpc.js';
import { waitQueueRange, joinWaitQueue, untilOldest } from './wait-queue.js';

const noValue = new Uint8Array();

/** Returns the lock service, for clients that let the server do the waiting. */
export function lockService(engine: Engine): Service<Lock> {
  return {
    lock: async ({ name, lease }, signal) => {
      const { key, createRevision } = joinWaitQueue(engine, { name, lease, value: noValue });
      try {
        await untilOldest(engine, waitQueueRange(name), createRevision, signal);
      } catch (error) {
        engine.execute('remove', remove(key));
        throw error;
      }
      const { header, kvs } = engine.execute('get', get(key));
      if (kvs.length > 0) return { header, key };
      throw new TransportError('unknown', 'mutex: session is expired');
    },
    unlock: ({ key }) => {
      if (key.length === 0) throw new TransportError('unknown', 'etcdserver: key is not provided');
      return { header: engine.execute('remove', remove(key)).header };
    },
  };
}
