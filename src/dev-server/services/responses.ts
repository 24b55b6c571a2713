import type { KeyRange } from '../../store/model/operations.js';
import type { Header, KeyValue } from '../../store/model/results.js';
import { type Field, int64, bytes, Message, nested, translated, uint64 } from '../message.js';

/**
 * Messages shared by several services. Field names and numbers in this directory match etcd's `rpc.proto` and
 * `kv.proto`.
 */

const ResponseHeader = new Message({
  cluster_id: uint64(1),
  member_id: uint64(2),
  revision: int64(3),
  raft_term: uint64(4),
});

/** The header field of every response. */
export const header: Field<unknown, Partial<Header> | undefined> = translated(
  nested(1, () => ResponseHeader),
  (value) =>
    value && {
      cluster_id: value.clusterId,
      member_id: value.memberId,
      revision: value.revision,
      raft_term: value.raftTerm,
    },
);

/** A response that contains only a header. */
export const HeaderResponse: Message<{ header: typeof header }> = new Message({ header });

/** A request with no fields. */
export const EmptyRequest: Message = new Message({});

const KeyValueMessage = new Message({
  key: bytes(1),
  create_revision: int64(2),
  mod_revision: int64(3),
  version: int64(4),
  value: bytes(5),
  lease: int64(6),
});

export function keyValue(number: number): Field<unknown, KeyValue | undefined> {
  return translated(
    nested(number, () => KeyValueMessage),
    (pair) =>
      pair && {
        key: pair.key,
        create_revision: pair.createRevision,
        mod_revision: pair.modRevision,
        version: pair.version,
        value: pair.value,
        lease: pair.lease,
      },
  );
}

/** @param range_end empty for a single key */
export function keyRange({ key, range_end: end }: { key: Uint8Array; range_end: Uint8Array }): KeyRange {
  return end.length > 0 ? { key, end } : { key };
}
