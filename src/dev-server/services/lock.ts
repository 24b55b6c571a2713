import type { Engine } from '../../transport/memory/engine.js';
import { get, remove } from '../../store/model/operations.js';
import { TransportError } from '../../store/transport.js';
import { bytes, int64, Message } from '../message.js';
import { type Rpc, unary } from '../rpc.js';
import { header, HeaderResponse } from './responses.js';
import { waitQueueRange, joinWaitQueue, untilOldest } from './wait-queue.js';

const LockRequest = new Message({ name: bytes(1), lease: int64(2) });
const LockResponse = new Message({ header, key: bytes(2) });
const UnlockRequest = new Message({ key: bytes(1) });

const noValue = new Uint8Array();

/** Returns the lock service, for clients that let the server do the waiting. */
export function lockService(engine: Engine): readonly Rpc[] {
  return [
    unary(
      {
        path: '/v3lockpb.Lock/Lock',
        httpPaths: ['/v3/lock/lock'],
        request: LockRequest,
        response: LockResponse,
      },
      async ({ name, lease }, signal) => {
        const { key, createRevision } = joinWaitQueue(engine, { name, lease, value: noValue });
        try {
          await untilOldest(engine, waitQueueRange(name), createRevision, signal);
        } catch (error) {
          engine.execute('remove', remove(key));
          throw error;
        }
        const { header: responseHeader, kvs } = engine.execute('get', get(key));
        if (kvs.length > 0) return { header: responseHeader, key };
        throw new TransportError('unknown', 'mutex: session is expired');
      },
    ),
    unary(
      {
        path: '/v3lockpb.Lock/Unlock',
        httpPaths: ['/v3/lock/unlock'],
        request: UnlockRequest,
        response: HeaderResponse,
      },
      ({ key }) => ({ header: engine.execute('remove', remove(key)).header }),
    ),
  ];
}
