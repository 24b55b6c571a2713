import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  WatchCommand,
  WatchMessage,
} from '../../../store/transport.js';
import {
  readResponse,
  readGet,
  readHeaderOf,
  readKvResponse,
  readLease,
  readLeaseIds,
  readPut,
  readRemove,
  readStatus,
  readTimeToLive,
  readToken,
  readTxn,
  readWatchMessage,
} from './responses.js';
import { Reader } from './reader.js';
import { writeGet, writePut, writeRemove, writeTxn, writeWatchCommand } from './requests.js';
import { Writer } from './writer.js';

/** The path, encoder and decoder of an etcd RPC. */
export interface RpcDefinition<Request, Response> {
  readonly path: string;
  readonly write: (to: Writer, request: Request) => void;
  readonly read: (message: Uint8Array) => Response;
}

export const unaryRpcs: { readonly [M in Method]: RpcDefinition<Calls[M]['request'], Calls[M]['response']> } =
  {
    get: {
      path: '/etcdserverpb.KV/Range',
      write: writeGet,
      read: (message) => readKvResponse(message, readGet),
    },
    put: {
      path: '/etcdserverpb.KV/Put',
      write: writePut,
      read: (message) => readKvResponse(message, readPut),
    },
    remove: {
      path: '/etcdserverpb.KV/DeleteRange',
      write: writeRemove,
      read: (message) => readKvResponse(message, readRemove),
    },
    txn: {
      path: '/etcdserverpb.KV/Txn',
      write: writeTxn,
      read: (message) => readKvResponse(message, readTxn),
    },
    compact: {
      path: '/etcdserverpb.KV/Compact',
      write: (to, { revision, physical }) => {
        to.flag(2, physical);
        to.integer(1, revision);
      },
      read: (message) => ({ header: readHeaderOf(message) }),
    },
    leaseGrant: {
      path: '/etcdserverpb.Lease/LeaseGrant',
      write: (to, { id, ttlSeconds }) => {
        to.integer(2, id);
        to.integer(1, ttlSeconds);
      },
      read: (message) => {
        const { header, lease: id, ttlSeconds } = readLease(message);
        return { header, id, ttlSeconds };
      },
    },
    leaseRevoke: {
      path: '/etcdserverpb.Lease/LeaseRevoke',
      write: (to, { id }) => to.integer(1, id),
      read: (message) => ({ header: readHeaderOf(message) }),
    },
    leaseTimeToLive: {
      path: '/etcdserverpb.Lease/LeaseTimeToLive',
      write: (to, { id, keys }) => {
        to.flag(2, keys);
        to.integer(1, id);
      },
      read: (message) => readResponse(message, readTimeToLive),
    },
    leaseList: {
      path: '/etcdserverpb.Lease/LeaseLeases',
      write: () => {},
      read: (message) => ({ header: readHeaderOf(message), leases: readLeaseIds(new Reader(message)) }),
    },
    status: {
      path: '/etcdserverpb.Maintenance/Status',
      write: () => {},
      read: (message) => readResponse(message, readStatus),
    },
  };

export const watchRpc: RpcDefinition<WatchCommand, WatchMessage> = {
  path: '/etcdserverpb.Watch/Watch',
  write: writeWatchCommand,
  read: readWatchMessage,
};

export const keepAliveRpc: RpcDefinition<KeepAliveCommand, KeepAliveMessage> = {
  path: '/etcdserverpb.Lease/LeaseKeepAlive',
  write: (to, { lease }) => to.integer(1, lease),
  read: readLease,
};

export const loginRpc: RpcDefinition<{ readonly username: string; readonly password: string }, string> = {
  path: '/etcdserverpb.Auth/Authenticate',
  write: (to, { username, password }) => {
    to.text(2, password);
    to.text(1, username);
  },
  read: readToken,
};

const writer = new Writer();

/** Encodes a request as a length-prefixed gRPC message. */
export function toFrame<Request>({ write }: RpcDefinition<Request, unknown>, request: Request): Buffer {
  writer.clear();
  write(writer, request);
  return writer.takeFrame();
}
