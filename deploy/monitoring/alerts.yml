# Prometheus alert rules. See ../README.md for how to load them, and adjust the thresholds to your workload.
#
# In the first group, conclave_* metrics come from `GET /metrics` of `conclave ui`, etcd_* and grpc_* metrics from etcd,
# and kube_* metrics from kube-state-metrics.
# The second group uses the metrics that your applications export through conclave/otel. Some exporters append `_seconds`
# to the names of those metrics and others do not, so the rules accept both.
groups:
  - name: conclave
    rules:
      - alert: ConclaveEtcdAway
        expr: conclave_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: etcd is unreachable, or rejects the credentials of `conclave ui`
          description: >-
            Run `conclave doctor` with the same credentials to check for an expired certificate or a changed password.
            Otherwise, run `etcdctl endpoint status`, and inspect the logs and disks of the members. During an outage, no
            locks can be acquired and no jobs can be claimed, and processes lose everything they hold after 7 to 12 s
            with the default TTL. Applications resume automatically when etcd recovers.

      - alert: ConclaveNotWatched
        expr: absent(conclave_up)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'No metrics from `conclave ui`'
          description: >-
            The other alerts for locks and queues cannot fire. Check that `conclave ui` is running and that Prometheus
            has its token.

      - alert: ConclaveDataUnreadable
        expr: sum by (namespace) (conclave_problem_causes{cause="unreadable"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '`conclave ui` cannot read some data in {{ or $labels.namespace "etcd" }}'
          description: >-
            The other alerts do not cover that data. The dashboard shows the reason. Check the permissions of the user
            of `conclave ui`, and that its version is not older than that of your applications.

      - alert: ConclaveEtcdMemberDown
        expr: conclave_etcd_member_up == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'etcd member {{ $labels.member }} is unavailable'
          description: >-
            A cluster of three members stops if a second one fails. Run `conclave doctor` to see the error, and check
            the member's log, disk and certificate. Do not restart or drain other members until it has recovered.

      # cert-manager renews a 90-day certificate when 30 days are left, so the threshold must be lower than that.
      - alert: ConclaveCertificateExpiring
        expr: conclave_certificate_expiry_timestamp_seconds < time() + 21 * 86400
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The {{ $labels.role }} certificate{{ with $labels.endpoint }} of {{ . }}{{ end }} is valid only until {{ $value | humanizeTimestamp }}'
          description: >-
            After that time, new connections fail. Renew the certificate as described in deploy/README.md.

      # Applications that use conclave/otel export this counter too.
      - alert: ConclaveClusterReplaced
        expr: sum by (job) (increase(conclave_cluster_replacements_total[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: etcd was wiped, replaced or restored from a snapshot
          description: >-
            Jobs and schedules may be missing, and ids and fencing tokens may repeat. Unless this was a planned restore,
            stop the applications and restore a snapshot from before the event. This alert clears after one hour, even
            if nothing was repaired.

      - alert: ConclaveSnapshotOld
        expr: >-
          sum by (job) (increase(grpc_server_handled_total{
          grpc_service="etcdserverpb.Maintenance", grpc_method="Snapshot", grpc_code="OK"}[1h])) == 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: 'No member of {{ $labels.job }} has sent a snapshot for more than two hours'
          description: >-
            A restore would lose everything since the last snapshot. Check that the backup job runs, and read its log.
            With authentication enabled, its user needs the `root` role.

      # etcd cannot know whether a snapshot that it sent was stored. A CronJob that never succeeded has no success time.
      - alert: ConclaveSnapshotJobFailing
        expr: >-
          time() - (kube_cronjob_status_last_successful_time{cronjob="etcd-snapshot"}
          or kube_cronjob_created{cronjob="etcd-snapshot"}) > 3 * 3600
        labels: { severity: warning }
        annotations:
          summary: 'The CronJob etcd-snapshot ({{ $labels.namespace }}) has stored no snapshot for {{ $value | humanizeDuration }}'
          description: >-
            Run `kubectl logs -l app=etcd-snapshot -c save --tail=-1` to see the error. If the volume is full, enlarge
            it.

      - alert: ConclaveEtcdFull
        expr: conclave_etcd_alarms > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: etcd has an active alarm (NOSPACE or CORRUPT)
          description: >-
            etcd rejects new locks and jobs. Run `conclave doctor` to identify the alarm. NOSPACE means that etcd is
            over quota: compact, defragment, and then disarm the alarm. CORRUPT means that the members have different
            data: stop the applications, and follow "etcd members have diverged" in docs/operations/runbooks.md.

      - alert: ConclaveEtcdNearlyFull
        expr: etcd_mvcc_db_total_size_in_bytes > 0.8 * etcd_server_quota_backend_bytes
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The etcd database on {{ $labels.instance }} exceeds 80% of its quota'
          description: >-
            etcd rejects new locks and jobs when it reaches its quota. Enable auto-compaction, and defragment the
            members one at a time. If that does not help, look for a queue that no worker consumes, or raise the quota.

      - alert: ConclaveQueueWithoutWorkers
        expr: >-
          conclave_jobs{state="ready"} > 0
          and ignoring (state) conclave_queue_claimed_jobs == 0
          and ignoring (state) conclave_queue_waiting_workers == 0
          and ignoring (state) conclave_queue_paused == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'Queue {{ $labels.queue }} ({{ $labels.namespace }}) has {{ $value }} waiting jobs and no workers'
          description: >-
            No process is claiming jobs from this queue. Start its workers, or find out why they cannot reach etcd.

      - alert: ConclaveQueueUnattended
        expr: >-
          conclave_queue_problem{cause="no-worker"}
          unless ignoring (cause, state) conclave_jobs{state="ready"} > 0
          unless ignoring (cause) conclave_queue_overdue_job_seconds > 60
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'Queue {{ $labels.queue }} ({{ $labels.namespace }}) has schedules or unfinished jobs, and no workers'
          description: >-
            Its schedules do not fire, and its interrupted or grouped jobs do not start. Start its workers, or remove
            the schedules if the queue is no longer used.

      - alert: ConclaveJobOverdue
        expr: conclave_queue_overdue_job_seconds > 60
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'A delayed job in queue {{ $labels.queue }} ({{ $labels.namespace }}) is overdue by {{ $value | humanizeDuration }}'
          description: >-
            Workers make delayed jobs and retries ready when they are due. Start a worker. If workers are running,
            check their errors and their clocks.

      - alert: ConclaveQueueStuck
        expr: conclave_queue_oldest_job_age_seconds > 1800
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The oldest job in queue {{ $labels.queue }} ({{ $labels.namespace }}) has been waiting for {{ $value | humanizeDuration }}'
          description: >-
            Run `conclave status` to see the root cause and what to do about it. The `cause` label of
            `conclave_queue_problem` also names the cause.

      - alert: ConclaveJobGroupStuck
        expr: conclave_queue_oldest_grouped_job_age_seconds > 1800
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A job group in queue {{ $labels.queue }} ({{ $labels.namespace }}) has been waiting for {{ $value | humanizeDuration }}'
          description: >-
            Run `conclave status` to see the group and the limit that holds it back. If you throttle groups for that
            long on purpose, raise the threshold.

      - alert: ConclaveQueuePostponing
        expr: max_over_time(conclave_queue_problem{cause="postponing"}[5m])
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Queue {{ $labels.queue }} ({{ $labels.namespace }}) postpones its jobs and completes none'
          description: >-
            Check the service that the handlers call. Postponing uses no attempts, so these jobs do not fail.

      - alert: ConclaveQueueBlocked
        expr: conclave_queue_problem{cause=~"hung-handlers|blocked-by-lock|blocked-by-barrier|group-deadlock|dead-dependency"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Jobs in queue {{ $labels.queue }} ({{ $labels.namespace }}) are blocked: {{ $labels.cause }}'
          description: >-
            Adding workers will not help. Run `conclave status` to see the process, lock, barrier or dead-letter job
            that the jobs are waiting for.

      - alert: ConclaveScheduleBlocked
        expr: max_over_time(conclave_queue_problem{cause=~"schedule-blocked|schedule-ahead"}[5m])
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'A schedule of queue {{ $labels.queue }} ({{ $labels.namespace }}) keeps skipping occurrences'
          description: >-
            Its last job has not finished, or a wrong clock has advanced it. Run `conclave status` to see the cause.

      - alert: ConclaveQueueFailing
        expr: conclave_queue_problem{cause="failing"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Jobs in queue {{ $labels.queue }} ({{ $labels.namespace }}) keep failing'
          description: >-
            Run `conclave status` to see the error. Fix it before the jobs use up their attempts, or pause the queue in
            the meantime.

      - alert: ConclaveDeadLetters
        expr: conclave_jobs{state="dead"} > min_over_time(conclave_jobs{state="dead"}[1h])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Queue {{ $labels.queue }} ({{ $labels.namespace }}) has new dead-letter jobs ({{ $value }} in total)'
          description: >-
            A job failed its final attempt within the last hour. Run `conclave queue dead {{ $labels.queue }}` to see
            the errors. Fix the cause, then retry or drop the jobs. Without `keepDeadMs`, they stay in etcd.

      - alert: ConclaveLockWait
        expr: conclave_lock_longest_wait_seconds > 1800
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A process has been waiting for a {{ $labels.kind }} in {{ $labels.namespace }} for {{ $value | humanizeDuration }}'
          description: >-
            Run `conclave status` to identify the lock and its holder. If the holder is hung, request a release with
            `conclave release`, or stop the process. If such long waits are intentional, raise the threshold. For a
            standby process, use an election instead of a lock.

      - alert: ConclaveWaitCircle
        expr: conclave_wait_circles > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Processes are waiting for each other in a cycle (possible deadlock)
          description: >-
            Each process holds a lock that another one is waiting for, so they may all be blocked. `conclave ui` shows
            the processes involved. Stop one of them, or force-release one of its locks. To prevent deadlocks, acquire
            locks in the same order everywhere, or atomically with a multi-lock.

      - alert: ConclaveMissingParties
        expr: sum by (namespace) (conclave_problem_causes{cause="missing-parties"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'A barrier or latch in {{ $labels.namespace }} is waiting for parties that have not arrived'
          description: >-
            Run `conclave status` to see the barrier and how many parties it lacks. Start the missing processes. If such
            long waits are intentional, raise the threshold.

      - alert: ConclaveOrphanShards
        expr: conclave_group_orphan_shards > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} shards in {{ $labels.namespace }} have no owner'
          description: >-
            No process is working on these shards. `conclave ui` shows which group they belong to. Start the members of
            that group, or find out what they are waiting for.

  - name: conclave-programs
    rules:
      - alert: ConclaveSessionsLost
        expr: >-
          sum by (job, conclave_session_reason)
          (increase(conclave_session_losses_total{conclave_session_reason!="closed"}[15m])) > 2
        labels: { severity: warning }
        annotations:
          summary: 'Processes of {{ $labels.job }} lost their sessions ({{ $labels.conclave_session_reason }})'
          description: >-
            The processes lost everything they held, and other processes may have acquired it. `expired` means that etcd
            or the network was unavailable for about half a TTL or more. `stalled` means that the processes were paused.
            `revoked` means that their leases were revoked, or that etcd was restored from a snapshot. No restart is
            needed.

      - alert: ConclaveRenewalsSlow
        expr: >-
          histogram_quantile(0.9, sum by (job, le)
          (rate({__name__=~"conclave_session_renewal_duration(_seconds)?_bucket"}[10m]))) > 1.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Lease renewals for {{ $labels.job }} take {{ $value | humanizeDuration }} (p90)'
          description: >-
            Renewals take more than one tenth of a 15 s TTL, so a further delay can cause session losses. Check the disk
            latency of etcd (`etcd_disk_wal_fsync_duration_seconds`), its CPU and the network. A longer TTL gives more
            headroom.
