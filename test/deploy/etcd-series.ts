import type { Series } from './promql.js';

/** The etcd metrics that the alerts and the Grafana dashboard use. */
export const etcdSeries: readonly Series[] = [
  { __name__: 'etcd_mvcc_db_total_size_in_bytes' },
  { __name__: 'etcd_server_quota_backend_bytes' },
  { __name__: 'etcd_disk_wal_fsync_duration_seconds_bucket', le: '0.001' },
  {
    __name__: 'grpc_server_handled_total',
    grpc_service: 'etcdserverpb.Maintenance',
    grpc_method: 'Snapshot',
    grpc_code: 'OK',
  },
];
