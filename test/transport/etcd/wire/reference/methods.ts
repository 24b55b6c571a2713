import type {
  ICompactionRequest,
  ICompactionResponse,
  IDeleteRangeRequest,
  IDeleteRangeResponse,
  ILeaseGrantRequest,
  ILeaseGrantResponse,
  ILeaseKeepAliveResponse,
  ILeaseLeasesRequest,
  ILeaseLeasesResponse,
  ILeaseRevokeRequest,
  ILeaseRevokeResponse,
  ILeaseTimeToLiveRequest,
  ILeaseTimeToLiveResponse,
  IPutRequest,
  IPutResponse,
  IRangeRequest,
  IRangeResponse,
  IStatusRequest,
  IStatusResponse,
  ITxnRequest,
  ITxnResponse,
  IWatchResponse,
} from 'etcd3';

import type {
  Calls,
  KeepAliveCommand,
  KeepAliveMessage,
  Method,
  WatchCommand,
  WatchMessage,
} from '../../../../../src/store/transport.js';
import {
  decodeBytes,
  decodeGet,
  decodeHeader,
  decodePut,
  decodeRemove,
  decodeTxn,
  decodeWatchMessage,
} from './decode.js';
import { encodeGet, encodePut, encodeRemove, encodeTxn, encodeWatchCommand } from './encode.js';

/** The request and response wire types of each method. */
export interface Wire {
  get: [IRangeRequest, IRangeResponse];
  put: [IPutRequest, IPutResponse];
  remove: [IDeleteRangeRequest, IDeleteRangeResponse];
  txn: [ITxnRequest, ITxnResponse];
  compact: [ICompactionRequest, ICompactionResponse];
  leaseGrant: [ILeaseGrantRequest, ILeaseGrantResponse];
  leaseRevoke: [ILeaseRevokeRequest, ILeaseRevokeResponse];
  leaseTimeToLive: [ILeaseTimeToLiveRequest, Nullable<ILeaseTimeToLiveResponse, 'keys'>];
  leaseList: [ILeaseLeasesRequest, ILeaseLeasesResponse];
  status: [IStatusRequest, IStatusResponse];
}

type Nullable<T, K extends keyof T> = Omit<T, K> & { readonly [P in K]: T[P] | null };

interface Translation<M extends Method> {
  readonly encode: (request: Calls[M]['request']) => Wire[M][0];
  readonly decode: (response: Wire[M][1]) => Calls[M]['response'];
}

/** Maps each transport method to and from the objects that etcd3's protobuf definitions expect. */
export const methods: { readonly [M in Method]: Translation<M> } = {
  get: {
    encode: encodeGet,
    decode: (response) => ({ ...decodeGet(response), header: decodeHeader(response.header) }),
  },
  put: {
    encode: encodePut,
    decode: (response) => ({ ...decodePut(response), header: decodeHeader(response.header) }),
  },
  remove: {
    encode: encodeRemove,
    decode: (response) => ({ ...decodeRemove(response), header: decodeHeader(response.header) }),
  },
  txn: {
    encode: encodeTxn,
    decode: (response) => ({ ...decodeTxn(response), header: decodeHeader(response.header) }),
  },
  compact: {
    encode: ({ revision, physical }) => ({ revision: revision.toString(), physical }),
    decode: ({ header }) => ({ header: decodeHeader(header) }),
  },
  leaseGrant: {
    encode: ({ id, ttlSeconds }) => ({ ID: id.toString(), TTL: ttlSeconds }),
    decode: ({ header, ID, TTL }) => ({
      header: decodeHeader(header),
      id: BigInt(ID),
      ttlSeconds: Number(TTL),
    }),
  },
  leaseRevoke: {
    encode: ({ id }) => ({ ID: id.toString() }),
    decode: ({ header }) => ({ header: decodeHeader(header) }),
  },
  leaseTimeToLive: {
    encode: ({ id, keys }) => ({ ID: id.toString(), keys }),
    decode: ({ header, ID, TTL, grantedTTL, keys }) => ({
      header: decodeHeader(header),
      id: BigInt(ID),
      ttlSeconds: Number(TTL),
      grantedTtlSeconds: Number(grantedTTL),
      keys: (keys ?? []).map(decodeBytes),
    }),
  },
  leaseList: {
    encode: () => ({}),
    decode: ({ header, leases }) => ({
      header: decodeHeader(header),
      leases: leases.map(({ ID }) => BigInt(ID)),
    }),
  },
  status: {
    encode: () => ({}),
    decode: ({ header, version, dbSize, dbSizeInUse, leader }) => ({
      header: decodeHeader(header),
      version,
      dbSizeBytes: BigInt(dbSize),
      dbSizeInUseBytes: BigInt(dbSizeInUse),
      leader: BigInt(leader),
    }),
  },
};

export const watchTranslation = {
  encode: (command: WatchCommand): object => encodeWatchCommand(command),
  decode: (message: IWatchResponse): WatchMessage => decodeWatchMessage(message),
};

export const keepAliveTranslation = {
  encode: ({ lease }: KeepAliveCommand): object => ({ ID: lease.toString() }),
  decode: ({ header, ID, TTL }: ILeaseKeepAliveResponse): KeepAliveMessage => ({
    header: decodeHeader(header),
    lease: BigInt(ID),
    ttlSeconds: Number(TTL),
  }),
};
