import { compareBytes } from '../../base/bytes.js';
import { whenAborted } from '../../base/cancellation.js';
import { compare, get, type Op, put, remove, txn } from '../../store/model/operations.js';
import type { WithHeader, Header, KeyValue } from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import type { Engine } from '../../transport/memory/engine.js';
import type { Election, LeaderKey, LeaderResponse } from '../etcd-api.js';
import type { Encodable, RpcCaller, Service } from '../rpc.js';
import { waitQueueRange, joinWaitQueue, untilOldest } from './wait-queue.js';

type Leader = Pick<LeaderKey, 'key' | 'rev' | 'lease'>;

/** Returns the election service, for clients that let the server do the waiting. */
export function electionService(engine: Engine): Service<Election> {
  return {
    campaign: async (request, signal) => {
      const entry = joinWaitQueue(engine, request);
      const own = { name: request.name, key: entry.key, rev: entry.createRevision, lease: entry.lease };
      if (entry.value && compareBytes(entry.value, request.value) !== 0) proclaim(engine, own, request.value);
      try {
        await untilOldest(engine, waitQueueRange(request.name), own.rev, signal);
      } catch (error) {
        ifLeading(engine, own, remove(own.key));
        throw error;
      }
      return { header: entry.header, leader: own };
    },
    proclaim: ({ leader, value }) => ({ header: proclaim(engine, requireLeaderKey(leader), value) }),
    resign: ({ leader }) => {
      const own = requireLeaderKey(leader);
      return { header: ifLeading(engine, own, remove(own.key)).header };
    },
    leader: ({ name }) => {
      const { kv, header } = leaderOf(engine, name);
      if (kv) return { header, kv };
      throw new TransportError('unknown', 'election: no leader');
    },
    observe: (caller) => ({
      message: ({ name }) => observe(engine, name, caller),
      end: () => {}, // the stream stays open until the client disconnects
    }),
  };
}

function requireLeaderKey(own: Leader | undefined): Leader {
  if (own) return own;
  throw new TransportError('unknown', '"leader" field must be provided');
}

function proclaim(engine: Engine, own: Leader, value: Uint8Array): Header {
  const { succeeded, header } = ifLeading(engine, own, put(own.key, value, { lease: own.lease }));
  if (succeeded) return header;
  throw new TransportError('unknown', 'election: not leader');
}

/** Executes the operation if the key is still the one that was elected. */
function ifLeading(
  engine: Engine,
  { key, rev }: Leader,
  op: Op,
): WithHeader<{ readonly succeeded: boolean }> {
  return engine.execute('txn', txn({ if: [compare.createRevision(key, '=', rev)], then: [op] }));
}

function leaderOf(
  engine: Engine,
  name: Uint8Array,
): { readonly header: Header; readonly kv: KeyValue | undefined } {
  const first = get(waitQueueRange(name), { sort: ['create', 'ascend'], limit: 1 });
  const { header, kvs } = engine.execute('get', first);
  return { header, kv: kvs[0] };
}

/** Streams the current leader, each new leader, and every value that a leader proclaims. */
function observe(engine: Engine, name: Uint8Array, caller: RpcCaller<Encodable<LeaderResponse>>): void {
  let lastSentRevision = 0n;
  const sendLeader = (): void => {
    const { header, kv } = leaderOf(engine, name);
    if (!kv || kv.modRevision === lastSentRevision) return;
    lastSentRevision = kv.modRevision;
    caller.send({ header, kv });
  };
  const watch = engine.watchStream({ message: sendLeader, ended: (error) => caller.end(error) });
  whenAborted(caller.signal, () => watch.close());
  const range = waitQueueRange(name);
  watch.send({ kind: 'create', watchId: 1n, range, startRevision: 0n, prevKv: false, exclude: [] });
}
