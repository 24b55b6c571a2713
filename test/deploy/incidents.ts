/** The metrics of an incident, and the alert that it must cause. */
interface Incident {
  readonly alert: string;
  readonly when: string;
  /** One value per minute, in the notation of promtool: `0x9` is ten zeros, and `_x10` is ten missing values. */
  readonly series: Readonly<Record<string, string>>;
  /** The minute in which the alert starts to fire. */
  readonly fires: number;
  /** The minute in which it clears. */
  readonly clears: number;
}

/** Returns values that are `bad` from minute 10 until minute 60. */
const during = (bad: number, good = 0): string => `${good}x9 ${bad}x49 ${good}x9`;
/** The values of a series that exists only from minute 10 until minute 60. */
const present = '_x10 1x49 stale';
const always = (value: number): string => `${value}x300`;

const mails = 'namespace="shop",queue="mails"';
const jobs = (state: string): string => `conclave_jobs{${mails},state="${state}"}`;
const queue = (metric: string): string => `conclave_queue_${metric}{${mails}}`;
const problem = (cause: string): string => `conclave_queue_problem{${mails},cause="${cause}"}`;
const rootCause = (cause: string): string => `conclave_problem_causes{namespace="shop",cause="${cause}"}`;
const cronJob = (metric: string): string => `kube_cronjob_${metric}{cronjob="etcd-snapshot"}`;
const snapshots = (member: string, code: string): string =>
  `grpc_server_handled_total{instance="${member}",grpc_service="etcdserverpb.Maintenance",grpc_method="Snapshot",grpc_code="${code}"}`;
const day = 86_400;

const withoutWorkers = {
  [problem('no-worker')]: present,
  [jobs('ready')]: always(0),
  [queue('claimed_jobs')]: always(0),
  [queue('waiting_workers')]: always(0),
  [queue('paused')]: always(0),
  [queue('overdue_job_seconds')]: always(0),
};

/** Returns an incident that lasts from minute 10 until minute 60, and shows in one series. */
function simple(alert: string, [name, values]: readonly [string, string], fires: number): Incident {
  return { alert, when: `${name} changes`, series: { [name]: values }, fires, clears: 60 };
}

export const incidents: readonly Incident[] = [
  simple('ConclaveEtcdAway', ['conclave_up', during(0, 1)], 12),
  simple('ConclaveNotWatched', ['conclave_up', '1x9 stale _x49 1'], 25),
  simple('ConclaveDataUnreadable', [rootCause('unreadable'), present], 25),
  simple('ConclaveEtcdMemberDown', ['conclave_etcd_member_up{member="etcd-1"}', during(0, 1)], 15),
  simple('ConclaveEtcdFull', ['conclave_etcd_alarms', during(1)], 11),
  simple('ConclaveQueueStuck', [queue('oldest_job_age_seconds'), during(1_801, 1_800)], 20),
  simple('ConclaveJobGroupStuck', [queue('oldest_grouped_job_age_seconds'), during(1_801, 1_800)], 20),
  simple('ConclaveJobOverdue', [queue('overdue_job_seconds'), during(61, 60)], 20),
  simple('ConclaveQueueFailing', [problem('failing'), present], 20),
  simple('ConclaveDeadLetters', [jobs('dead'), during(4, 3)], 15),
  simple('ConclaveLockWait', ['conclave_lock_longest_wait_seconds', during(1_801, 1_800)], 15),
  simple('ConclaveWaitCircle', ['conclave_wait_circles', during(1)], 15),
  simple('ConclaveMissingParties', [rootCause('missing-parties'), present], 40),
  simple('ConclaveOrphanShards', ['conclave_group_orphan_shards', during(2)], 20),
  ...['hung-handlers', 'blocked-by-lock', 'blocked-by-barrier', 'group-deadlock', 'dead-dependency'].map(
    (cause) => simple('ConclaveQueueBlocked', [problem(cause), present], 20),
  ),
  ...[20, -1].map((days) => ({
    alert: 'ConclaveCertificateExpiring',
    when: `a certificate has ${days} days left`,
    series: { 'conclave_certificate_expiry_timestamp_seconds{role="client"}': during(days * day, 30 * day) },
    fires: 25,
    clears: 60,
  })),
  {
    alert: 'ConclaveEtcdNearlyFull',
    when: 'the database grows',
    series: {
      etcd_mvcc_db_total_size_in_bytes: during(81, 79),
      etcd_server_quota_backend_bytes: always(100),
    },
    fires: 25,
    clears: 60,
  },
  {
    alert: 'ConclaveClusterReplaced',
    when: 'etcd is wiped, and the dashboard restarts',
    series: { conclave_cluster_replacements_total: '0x9 1x19 0x60' },
    fires: 10,
    clears: 70,
  },
  {
    alert: 'ConclaveSnapshotOld',
    when: 'etcd denies the backups',
    series: {
      [snapshots('etcd-0', 'OK')]: '0x9 1x300',
      [snapshots('etcd-0', 'PermissionDenied')]: '0+1x300',
      [snapshots('etcd-1', 'OK')]: '0x249 1x9',
    },
    fires: 190,
    clears: 250,
  },
  {
    alert: 'ConclaveSnapshotJobFailing',
    when: 'the job stops succeeding',
    series: { [cronJob('created')]: always(-day), [cronJob('status_last_successful_time')]: '0x199 12000' },
    fires: 181,
    clears: 200,
  },
  {
    alert: 'ConclaveSnapshotJobFailing',
    when: 'the job has never succeeded',
    series: { [cronJob('created')]: always(0), [cronJob('status_last_successful_time')]: '_x200 12000' },
    fires: 181,
    clears: 200,
  },
  {
    alert: 'ConclaveQueueUnattended',
    when: 'a schedule has no worker',
    series: withoutWorkers,
    fires: 20,
    clears: 60,
  },
  {
    alert: 'ConclaveJobOverdue',
    when: 'a delayed job has no worker',
    series: { ...withoutWorkers, [queue('overdue_job_seconds')]: during(61) },
    fires: 20,
    clears: 60,
  },
  ...['claimed_jobs', 'waiting_workers', 'paused'].map((metric) => ({
    alert: 'ConclaveQueueWithoutWorkers',
    when: `jobs are ready, and ${metric} drops to 0`,
    series: { ...withoutWorkers, [jobs('ready')]: always(5), [queue(metric)]: during(0, 1) },
    fires: 20,
    clears: 60,
  })),
  {
    alert: 'ConclaveQueuePostponing',
    when: 'the problem is reported intermittently',
    series: { [problem('postponing')]: `_x10${' 1 stale'.repeat(25)}` },
    fires: 20,
    clears: 64,
  },
  {
    alert: 'ConclaveScheduleBlocked',
    when: 'each new attempt of the job clears the problem',
    series: { [problem('schedule-blocked')]: `_x10${' 1x5 stale _x3'.repeat(5)}` },
    fires: 20,
    clears: 61,
  },
  {
    alert: 'ConclaveSessionsLost',
    when: 'sessions expire',
    series: {
      'conclave_session_losses_total{conclave_session_reason="expired"}': '0x19 3x30',
      'conclave_session_losses_total{conclave_session_reason="closed"}': '0+5x50',
    },
    fires: 20,
    clears: 35,
  },
  ...['duration', 'duration_seconds'].map((name) => ({
    alert: 'ConclaveRenewalsSlow',
    when: `the ${name} of renewals rises`,
    series: {
      [`conclave_session_renewal_${name}_bucket{le="1"}`]: '0+1x9 9x49 10+1x20',
      [`conclave_session_renewal_${name}_bucket{le="5"}`]: '0+1x80',
      [`conclave_session_renewal_${name}_bucket{le="+Inf"}`]: '0+1x80',
    },
    fires: 21,
    clears: 68,
  })),
];
