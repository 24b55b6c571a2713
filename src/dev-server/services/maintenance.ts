import { createHash } from 'node:crypto';
import type { Engine } from '../../transport/memory/engine.js';
import { fromKey, get } from '../../store/model/operations.js';
import type { Header } from '../../store/model/results.js';
import { TransportError } from '../../store/transport.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  type Maintenance,
  type StatusResponse,
} from '../etcd-api.js';
import type { Encodable, Service } from '../rpc.js';
import { noClusterChanges } from './administration.js';

/**
 * The database size of an empty etcd, used as the minimum size to report. The engine reports 0, and etcdctl
 * 3.6 divides by the size.
 */
const emptyBytes = 20n * 1024n;
/** etcd's default quota. */
const quotaBytes = 2n * 1024n ** 3n;

const noSnapshots = 'conclave dev does not support snapshots. To persist its data, start it with --data FILE';

export function maintenanceService(engine: Engine): Service<Maintenance> {
  const currentHeader = (): Header => engine.execute('status', {}).header;
  return {
    status: () => statusOf(engine),
    alarm: ({ action, alarm }) => {
      if (action !== AlarmAction.GET && alarm === AlarmType.NOSPACE)
        engine.noSpace = action === AlarmAction.ACTIVATE;
      const header = currentHeader();
      const isWanted = engine.noSpace && (alarm === AlarmType.NONE || alarm === AlarmType.NOSPACE);
      return { header, alarms: isWanted ? [{ memberID: header.memberId, alarm: AlarmType.NOSPACE }] : [] };
    },
    defragment: () => ({}),
    hashKV: ({ revision }) => ({
      header: currentHeader(),
      hash: hashOf(engine, revision),
      compactRevision: engine.compactedRevision,
      hashRevision: revision === 0n ? currentHeader().revision : revision,
    }),
    hash: () => ({ header: currentHeader(), hash: hashOf(engine, 0n) }),
    moveLeader: ({ targetID }) => {
      if (targetID === currentHeader().memberId) return {};
      throw new TransportError('failed-precondition', 'etcdserver: bad leader transferee');
    },
    downgrade: noClusterChanges,
    snapshot: (caller) => ({
      message: () => caller.end(new TransportError('unimplemented', noSnapshots)),
      end: () => {},
    }),
  };
}

function statusOf(engine: Engine): Encodable<StatusResponse> {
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
