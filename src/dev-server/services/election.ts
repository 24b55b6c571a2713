import { compareBytes } from '../../base/bytes.js';
import { whenAborted } from '../../base/cancellation.js';
import { compare, get, type Op, put, remove, txn } from '../../store/model/operations.js';
import type { WithHeader, Header, KeyValue } from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import type { Engine } from '../../transport/memory/engine.js';
import { bytes, int64, Message, nested, type ValuesOf } from '../message.js';
import { type RpcCaller, type Rpc, stream, unary } from '../rpc.js';
import { header, HeaderResponse, keyValue } from './responses.js';
import { waitQueueRange, joinWaitQueue, untilOldest } from './wait-queue.js';

const LeaderKey = new Message({ name: bytes(1), key: bytes(2), rev: int64(3), lease: int64(4) });
const leader = (number: number) => nested(number, () => LeaderKey);

const CampaignRequest = new Message({ name: bytes(1), lease: int64(2), value: bytes(3) });
const CampaignResponse = new Message({ header, leader: leader(2) });
const ProclaimRequest = new Message({ leader: leader(1), value: bytes(2) });
const ResignRequest = new Message({ leader: leader(1) });
const LeaderRequest = new Message({ name: bytes(1) });
const LeaderResponse = new Message({ header, kv: keyValue(2) });

type Leader = ValuesOf<typeof LeaderKey>;

/** Returns the election service, for clients that let the server do the waiting. */
export function electionService(engine: Engine): readonly Rpc[] {
  const name = (method: string): Pick<Rpc, 'path' | 'httpPaths'> => ({
    path: `/v3electionpb.Election/${method}`,
    httpPaths: [`/v3/election/${method.toLowerCase()}`],
  });
  return [
    unary(
      { ...name('Campaign'), request: CampaignRequest, response: CampaignResponse },
      async (request, signal) => {
        const entry = joinWaitQueue(engine, request);
        const own = { name: request.name, key: entry.key, rev: entry.createRevision, lease: entry.lease };
        if (entry.value && compareBytes(entry.value, request.value) !== 0)
          proclaim(engine, own, request.value);
        try {
          await untilOldest(engine, waitQueueRange(request.name), own.rev, signal);
        } catch (error) {
          ifLeading(engine, own, remove(own.key));
          throw error;
        }
        return { header: entry.header, leader: own };
      },
    ),
    unary({ ...name('Proclaim'), request: ProclaimRequest, response: HeaderResponse }, (request) => ({
      header: proclaim(engine, requireLeaderKey(request.leader), request.value),
    })),
    unary({ ...name('Resign'), request: ResignRequest, response: HeaderResponse }, (request) => {
      const own = requireLeaderKey(request.leader);
      return { header: ifLeading(engine, own, remove(own.key)).header };
    }),
    unary({ ...name('Leader'), request: LeaderRequest, response: LeaderResponse }, (request) => {
      const { kv, header: responseHeader } = leaderOf(engine, request.name);
      if (kv) return { header: responseHeader, kv };
      throw new TransportError('unknown', 'election: no leader');
    }),
    stream({ ...name('Observe'), request: LeaderRequest, response: LeaderResponse }, (caller) => ({
      message: (request) => observe(engine, request.name, caller),
      end: () => {}, // the stream stays open until the client disconnects
    })),
  ];
}

function requireLeaderKey(own: Leader | undefined): Leader {
  if (own) return own;
  throw new TransportError('unknown', '"leader" field must be provided');
}

function proclaim(engine: Engine, own: Leader, value: Uint8Array): Header {
  const { succeeded, header: responseHeader } = ifLeading(
    engine,
    own,
    put(own.key, value, { lease: own.lease }),
  );
  if (succeeded) return responseHeader;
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
  const { header: responseHeader, kvs } = engine.execute('get', first);
  return { header: responseHeader, kv: kvs[0] };
}

/** Streams the current leader, each new leader, and every value that a leader proclaims. */
function observe(
  engine: Engine,
  name: Uint8Array,
  caller: RpcCaller<{ readonly header?: Header; readonly kv?: KeyValue }>,
): void {
  let lastSentRevision = 0n;
  const sendLeader = (): void => {
    const { header: responseHeader, kv } = leaderOf(engine, name);
    if (!kv || kv.modRevision === lastSentRevision) return;
    lastSentRevision = kv.modRevision;
    caller.send({ header: responseHeader, kv });
  };
  const watch = engine.watchStream({ message: sendLeader, ended: (error) => caller.end(error) });
  whenAborted(caller.signal, () => watch.close());
  const range = waitQueueRange(name);
  watch.send({ kind: 'create', watchId: 1n, range, startRevision: 0n, prevKv: false, exclude: [] });
}
