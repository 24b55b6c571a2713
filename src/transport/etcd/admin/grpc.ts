import type { AuthClient, ClusterClient, MaintenanceClient } from 'etcd3';

import type { Cancellable } from '../calls.js';
import type { RpcError } from './grpc-error.js';

/**
 * The gRPC services used for administration. This file declares its own types for the parts of grpc-js that
 * we use, because etcd3 generates its clients at run time and types them as their base class, without the
 * service methods.
 */

export type Service = 'Cluster' | 'Maintenance' | 'Auth';

/** The server-streaming methods. */
export type ReadMethod = 'snapshot';

type ClientMethod = keyof ClusterClient | keyof MaintenanceClient | keyof AuthClient;

/** The unary methods as etcd3 names them, except `hashKV`, which its generated clients spell `hashKv`. */
export type UnaryMethod = Exclude<ClientMethod, ReadMethod | 'hashKV'> | 'hashKv';

/** A method of a generated client, or the path of a method whose messages the caller encodes and decodes. */
export type UnaryRpc = readonly [Service, UnaryMethod | { readonly path: string }];

export interface Metadata {
  set(name: string, value: string): void;
}

/** A Node.js Readable with backpressure: data is read from the network only on demand. */
export interface ServerStream extends Cancellable, AsyncIterable<unknown> {
  /** Reports an RPC error, or a Node.js error if the consumer abandons the stream before it ends. */
  on(event: 'error', listener: (error: Error) => void): this;
}

type UnaryArguments = [
  request: object,
  metadata: Metadata,
  callback: (error: RpcError | null, response: unknown) => void,
];
type Codec = (message: Buffer) => Buffer;

export type Client = Readonly<
  Record<UnaryMethod, (...call: UnaryArguments) => Cancellable> &
    Record<ReadMethod, (request: object, metadata: Metadata) => ServerStream>
> & {
  makeUnaryRequest(path: string, encode: Codec, decode: Codec, ...call: UnaryArguments): Cancellable;
  close(): void;
};
