import type { DescMethod, JsonValue } from '@bufbuild/protobuf';
import { descriptors, httpPaths } from './etcd-api.js';
import { checkBinaryOps, checkJsonOps, maxOps } from './operation-limit.js';

/** A method of etcd's API, with its two encodings: protobuf for gRPC, and JSON for the gateway. */
export interface Method {
  readonly descriptor: DescMethod;
  /** The gRPC path, such as `/etcdserverpb.KV/Range`. */
  readonly path: string;
  /** The JSON gateway paths. Empty if etcd has none for this method. */
  readonly httpPaths: readonly string[];
  /** Decodes a request, whose keys and values share the memory of `bytes`. @throws if it is malformed */
  fromBinary(bytes: Uint8Array): object;
  toBinary(response: object): Uint8Array;
  /**
   * Decodes a request. Unlike etcd, it rejects unknown fields, because ignoring them would also turn a misspelled
   * comparison into another one.
   *
   * @throws if it is malformed
   */
  fromJson(json: JsonValue): object;
  toJson(response: object): JsonValue;
}

/** Each nested transaction adds two levels of messages, and the outermost one is a level too. */
const recursionLimit = 2 * maxOps + 1;

let loading: Promise<readonly Method[]> | undefined;

/** Returns all methods. The protobuf library is loaded only now, because most tests start no server. */
export function loadMethods(): Promise<readonly Method[]> {
  loading ??= load();
  return loading;
}

async function load(): Promise<readonly Method[]> {
  const { create, createFileRegistry, fromBinary, fromJson, toBinary, toJson } =
    await import('@bufbuild/protobuf');
  const { FileDescriptorSetSchema } = await import('@bufbuild/protobuf/wkt/google/protobuf/descriptor_pb.js');
  const { files } = createFileRegistry(
    fromBinary(FileDescriptorSetSchema, Buffer.from(descriptors, 'base64')),
  );
  const services = [...files].flatMap((file) => file.services);
  return services.flatMap(({ typeName, methods }) =>
    methods.map((descriptor): Method => {
      const { name, input, output } = descriptor;
      const path = `/${typeName}/${name}`;
      const isTxn = input.typeName === 'etcdserverpb.TxnRequest';
      return {
        descriptor,
        path,
        httpPaths: httpPaths[path] ?? [],
        fromBinary: (bytes) => {
          if (isTxn) checkBinaryOps(bytes);
          return fromBinary(input, bytes, { recursionLimit, readUnknownFields: false });
        },
        toBinary: (response) => toBinary(output, create(output, { ...response })),
        fromJson: (json) => {
          if (isTxn) checkJsonOps(json);
          return fromJson(input, json, { recursionLimit });
        },
        toJson: (response) => toJson(output, create(output, { ...response }), { useProtoFieldName: true }),
      };
    }),
  );
}
