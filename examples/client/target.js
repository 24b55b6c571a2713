// Shared by the examples in this folder: selects the endpoint, and formats responses like the Go client.
import { toText } from 'conclave';

/** The in-memory engine if the first argument is `memory:`, otherwise CONCLAVE_ENDPOINTS or the local etcd. */
export const target =
  process.argv[2] === 'memory:' ? 'memory:' : (process.env.CONCLAVE_ENDPOINTS ?? 'http://127.0.0.1:2379');

export function headerText({ clusterId, memberId, revision, raftTerm }) {
  return `cluster_id:${clusterId} member_id:${memberId} revision:${revision} raft_term:${raftTerm}`;
}

export function kvText({ key, value, createRevision, modRevision, version }) {
  return `key:"${toText(key)}" create_revision:${createRevision} mod_revision:${modRevision} version:${version} value:"${toText(value)}"`;
}

export function kvsText(kvs) {
  return `[${kvs.map(kvText).join(' ')}]`;
}
