import { createHash } from 'node:crypto';
import type { Engine } from '../../transport/memory/engine.js';
import { fromKey, get } from '../../store/model/operations.js';
import type { Header } from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import {
  bool,
  int64,
  integer,
  list,
  Message,
  nested,
  type EncodableOf,
  text,
  uint64,
  enumField,
} from '../message.js';
import { type Rpc, unary } from '../rpc.js';
import { EmptyRequest, header, HeaderResponse } from './responses.js';

const StatusResponse = new Message({
  header,
  version: text(2),
  dbSize: int64(3),
  leader: uint64(4),
  raftIndex: uint64(5),
  raftTerm: uint64(6),
  raftAppliedIndex: uint64(7),
  errors: list(text(8)),
  dbSizeInUse: int64(9),
  isLearner: bool(10),
  storageVersion: text(11),
  dbSizeQuota: int64(12),
});

const alarmTypes = ['NONE', 'NOSPACE', 'CORRUPT'] as const;
const AlarmRequest = new Message({
  action: enumField(1, ['GET', 'ACTIVATE', 'DEACTIVATE']),
  memberID: uint64(2),
  alarm: enumField(3, alarmTypes),
});
const AlarmMember = new Message({ memberID: uint64(1), alarm: enumField(2, alarmTypes) });
const AlarmResponse = new Message({ header, alarms: list(nested(2, () => AlarmMember)) });

const HashKVRequest = new Message({ revision: int64(1) });
const HashKVResponse = new Message({
  header,
  hash: integer(2),
  compact_revision: int64(3),
  hash_revision: int64(4),
});
const HashResponse = new Message({ header, hash: integer(2) });

const MoveLeaderRequest = new Message({ targetID: uint64(1) });

/**
 * The database size of an empty etcd, used as the minimum size to report. The engine reports 0, and etcdctl
 * 3.6 divides by the size.
 */
const emptyBytes = 20n * 1024n;
/** etcd's default quota. */
const quotaBytes = 2n * 1024n ** 3n;

export function maintenanceService(engine: Engine): readonly Rpc[] {
  const name = (method: string, httpMethod?: string): Pick<Rpc, 'path' | 'httpPaths'> => ({
    path: `/etcdserverpb.Maintenance/${method}`,
    httpPaths: httpMethod === undefined ? [] : [`/v3/maintenance/${httpMethod}`],
  });
  const currentHeader = (): Header => engine.execute('status', {}).header;
  return [
    unary({ ...name('Status', 'status'), request: EmptyRequest, response: StatusResponse }, () =>
      statusOf(engine),
    ),
    unary({ ...name('Alarm', 'alarm'), request: AlarmRequest, response: AlarmResponse }, (request) => {
      const { action, alarm } = request;
      if (action !== 'GET' && alarm === 'NOSPACE') engine.noSpace = action === 'ACTIVATE';
      const { memberId: memberID } = currentHeader();
      const isWanted = engine.noSpace && (alarm === 'NONE' || alarm === 'NOSPACE');
      return { header: currentHeader(), alarms: isWanted ? [{ memberID, alarm: 'NOSPACE' as const }] : [] };
    }),
    unary(
      { ...name('Defragment', 'defragment'), request: EmptyRequest, response: HeaderResponse },
      () => ({}),
    ),
    unary(
      { ...name('HashKV', 'hash'), request: HashKVRequest, response: HashKVResponse },
      ({ revision }) => ({
        header: currentHeader(),
        hash: hashOf(engine, revision),
        compact_revision: engine.compactedRevision,
        hash_revision: revision === 0n ? currentHeader().revision : revision,
      }),
    ),
    unary({ ...name('Hash'), request: EmptyRequest, response: HashResponse }, () => ({
      header: currentHeader(),
      hash: hashOf(engine, 0n),
    })),
    unary(
      { ...name('MoveLeader', 'transfer-leadership'), request: MoveLeaderRequest, response: HeaderResponse },
      ({ targetID }) => {
        if (targetID === currentHeader().memberId) return {};
        throw new TransportError('failed-precondition', 'etcdserver: bad leader transferee');
      },
    ),
  ];
}

function statusOf(engine: Engine): EncodableOf<typeof StatusResponse> {
  const { header, version, dbSizeBytes, leader } = engine.execute('status', {});
  const size = dbSizeBytes > emptyBytes ? dbSizeBytes : emptyBytes;
  const alarms = engine.noSpace ? [`memberID:${header.memberId} alarm:NOSPACE `] : [];
  return {
    header,
    version,
    dbSize: size,
    dbSizeInUse: size,
    dbSizeQuota: quotaBytes,
    leader,
    raftTerm: header.raftTerm,
    // There is no Raft log, so each revision is reported as one entry.
    raftIndex: header.revision,
    raftAppliedIndex: header.revision,
    errors: alarms,
    storageVersion: version.replace(/\d+$/, '0'),
  };
}

/**
 * Hashes all keys at a revision. The hash distinguishes two states, but differs from the hash that etcd
 * computes.
 */
function hashOf(engine: Engine, revision: bigint): number {
  const { kvs } = engine.execute('get', { ...get(fromKey('\0')), revision });
  const hash = createHash('sha256');
  for (const { key, value, createRevision, modRevision, version, lease } of kvs)
    hash
      .update(`${[key.length, value.length, createRevision, modRevision, version, lease].join()};`)
      .update(key)
      .update(value);
  return hash.digest().readUInt32BE();
}
