import { fromIsoTime } from '../../base/runtime.js';
import type { ConnectionState, Overview } from '../overview/overview.js';
import type { LockCounts, NamespaceView, QueueView, StoreView, Summary, View } from '../overview/views.js';

/** The content type of the text that `Metrics` returns. */
export const metricsType = 'text/plain; version=0.0.4; charset=utf-8';

/**
 * Bounds the number of series. A queue has 10 to 12, and a namespace has 15, plus one per cause of their problems.
 * With one problem each, that makes about 6,000 in total. `conclave_omitted` counts the rest.
 */
const limits = { queues: 400, namespaces: 100 };

interface Metric {
  readonly name: string;
  readonly help: string;
  /** @default 'gauge' */
  readonly type?: 'counter';
  readonly samples: readonly Sample[];
}

type Sample = readonly [labels: Readonly<Record<string, string>>, value: number];

/**
 * Exports the state in etcd in the Prometheus text format. Metric names and labels are public and stable. No
 * label contains a lock name, a job group, a key or a process, because their cardinality is unbounded.
 */
export class Metrics {
  readonly #overview: Overview;
  #reading: Promise<string> | undefined;

  constructor(overview: Overview) {
    this.#overview = overview;
  }

  /**
   * Returns the metrics. Concurrent calls share one read. Never rejects, because a failed scrape has no
   * `conclave_up 0` to alert on.
   */
  text(): Promise<string> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  async #read(): Promise<string> {
    const [stored, connection] = await Promise.all([
      this.#readEtcd().catch(() => [up(false)]),
      this.#overview.connection(),
    ]);
    return textOf([...stored, ...connectionMetrics(connection)]);
  }

  async #readEtcd(): Promise<readonly Metric[]> {
    const home = await this.#overview.read({ view: 'home' });
    if (home.view !== 'home') throw wrongView('home', home);
    const { summary, circles: cycles } = home;
    if (!summary.store.isAnswering) return [up(false)];
    const { queues, count } = await this.#queues();
    const namespaces = summary.namespaces.slice(0, limits.namespaces);
    return [
      up(true),
      ...queueGauges(queues, summary),
      ...namespaceGauges(namespaces, summary),
      ...problemGauges(summary, cycles.length),
      causeGauge(summary),
      ...etcdGauges(summary.store),
      {
        name: 'conclave_omitted',
        help: 'Number of queues and namespaces omitted from these metrics because there are too many.',
        samples: [
          [{ what: 'queues' }, count - queues.length],
          [{ what: 'namespaces' }, summary.namespaces.length - namespaces.length],
        ],
      },
    ];
  }

  async #queues(): Promise<{ readonly queues: readonly QueueView[]; readonly count: number }> {
    const queues: QueueView[] = [];
    let after: string | undefined;
    for (;;) {
      const view = await this.#overview.read({ view: 'queues', ...(after !== undefined && { after }) });
      if (view.view !== 'queues') throw wrongView('queues', view);
      const { rows, count, next } = view.page;
      queues.push(...rows.slice(0, limits.queues - queues.length));
      if (next === undefined || queues.length >= limits.queues) return { queues, count };
      after = next;
    }
  }
}

function wrongView(expected: View['view'], { view }: View): TypeError {
  return new TypeError(`expected the ${expected} view, got ${view}`);
}

function up(isReadable: boolean): Metric {
  return {
    name: 'conclave_up',
    help: 'Whether etcd can be read (1) or not (0). Its contents and members are not reported while it cannot.',
    samples: [[{}, Number(isReadable)]],
  };
}

function connectionMetrics({ certificates, replacements }: ConnectionState): readonly Metric[] {
  return [
    {
      name: 'conclave_certificate_expiry_timestamp_seconds',
      help: 'Time at which a certificate expires, by role: client, server or authority (the first of their CAs to expire).',
      samples: certificates.map(({ role, endpoint, expiresAt }) => [
        { role, ...(endpoint !== undefined && { endpoint }) },
        expiresAt / 1_000,
      ]),
    },
    {
      name: 'conclave_cluster_replacements_total',
      help: 'Number of times that etcd was wiped or restored from a snapshot while this process was running.',
      type: 'counter',
      samples: [[{}, replacements]],
    },
  ];
}

function queueGauges(queues: readonly QueueView[], { at }: Summary): readonly Metric[] {
  const each = (valueOf: (queue: QueueView) => number): readonly Sample[] =>
    queues.map((queue) => [{ namespace: queue.namespace, queue: queue.name }, valueOf(queue)]);
  const ages = (field: 'oldestGroupedSince' | 'overdueSince'): readonly Sample[] =>
    queues.flatMap(({ namespace, name, [field]: since }): readonly Sample[] =>
      since === undefined ? [] : [[{ namespace, queue: name }, secondsBetween(since, at)]],
    );
  return [
    {
      name: 'conclave_jobs',
      help: 'Number of jobs by state: ready, delayed, grouped (waiting for their group), held (waiting for other jobs), running or dead (dead-letter jobs).',
      samples: queues.flatMap(({ namespace, name, jobs }) =>
        Object.entries(jobs).map(([state, count]): Sample => [{ namespace, queue: name, state }, count]),
      ),
    },
    {
      name: 'conclave_queue_oldest_job_age_seconds',
      help: 'Time that the oldest ready job has been waiting, or 0 if no job is ready.',
      samples: each(({ oldestSince }) => (oldestSince === undefined ? 0 : secondsBetween(oldestSince, at))),
    },
    {
      name: 'conclave_queue_oldest_grouped_job_age_seconds',
      help: 'Time that the oldest grouped job has been waiting, except in groups that are paused until resumed. No series if there is none.',
      samples: ages('oldestGroupedSince'),
    },
    {
      name: 'conclave_queue_overdue_job_seconds',
      help: 'Time since the first delayed job should have become ready. No series if no job is overdue.',
      samples: ages('overdueSince'),
    },
    {
      name: 'conclave_queue_waiting_workers',
      help: 'Number of worker processes that have a free slot and are waiting for a job.',
      samples: each(({ workers }) => workers),
    },
    {
      name: 'conclave_queue_claimed_jobs',
      help: 'Number of running jobs whose worker is still alive.',
      samples: each(({ claims }) => claims),
    },
    {
      name: 'conclave_queue_paused',
      help: 'Whether the queue is paused (1) or not (0).',
      samples: each(({ isPaused }) => Number(isPaused)),
    },
    {
      name: 'conclave_queue_problem',
      help: 'Always 1. A queue has one series for each cause of its problems. A healthy queue has no series.',
      samples: queues.flatMap(({ namespace, name, causes = [] }) =>
        causes.map((cause): Sample => [{ namespace, queue: name, cause }, 1]),
      ),
    },
  ];
}

const lockKinds = ['mutex', 'rwLock', 'semaphore'] as const;

function namespaceGauges(namespaces: readonly NamespaceView[], { at }: Summary): readonly Metric[] {
  const each = (valueOf: (namespace: NamespaceView) => number): readonly Sample[] =>
    namespaces.map((namespace) => [{ namespace: namespace.name }, valueOf(namespace)]);
  const perLockKind = (valueOf: (counts: LockCounts) => number): readonly Sample[] =>
    namespaces.flatMap((namespace) =>
      lockKinds.map((kind): Sample => [
        { namespace: namespace.name, kind },
        valueOf(countsOf(namespace, kind)),
      ]),
    );
  return [
    {
      name: 'conclave_lock_holders',
      help: 'Number of lock holders. A semaphore or a read lock can have several holders.',
      samples: perLockKind(({ holders }) => holders),
    },
    {
      name: 'conclave_lock_waiters',
      help: 'Number of waiters for locks.',
      samples: perLockKind(({ waiters }) => waiters),
    },
    {
      name: 'conclave_lock_longest_wait_seconds',
      help: 'Longest current wait for a lock; 0 if there are no waiters, NaN if unknown.',
      samples: perLockKind(({ waiters, oldestSince }) =>
        waiters === 0 ? 0 : secondsBetween(oldestSince, at),
      ),
    },
    {
      name: 'conclave_election_leaders',
      help: 'Number of elections that have a leader.',
      samples: each((namespace) => countsOf(namespace, 'election').holders),
    },
    {
      name: 'conclave_election_candidates',
      help: 'Number of standby candidates in elections, excluding leaders.',
      samples: each((namespace) => countsOf(namespace, 'election').waiters),
    },
    {
      name: 'conclave_group_members',
      help: 'Number of group members.',
      samples: each(({ members }) => members),
    },
    {
      name: 'conclave_group_orphan_shards',
      help: 'Number of shards without an owner.',
      samples: each(({ orphanShards = 0 }) => orphanShards),
    },
    {
      name: 'conclave_closed_gates',
      help: 'Number of closed gates.',
      samples: each(({ closedGates = 0 }) => closedGates),
    },
    {
      name: 'conclave_sessions',
      help: 'Number of active sessions (processes that hold, wait or work).',
      samples: each(({ sessions }) => sessions),
    },
  ];
}

function countsOf({ lines = [] }: NamespaceView, lockKind: LockCounts['kind']): LockCounts {
  return lines.find(({ kind }) => kind === lockKind) ?? { kind: lockKind, holders: 0, waiters: 0 };
}

function problemGauges({ problemCount, criticalCount }: Summary, cycleCount: number): readonly Metric[] {
  return [
    {
      name: 'conclave_problems',
      help: 'Number of detected root causes by severity. See the dashboard for details.',
      samples: [
        [{ severity: 'critical' }, criticalCount],
        [{ severity: 'warning' }, problemCount - criticalCount],
      ],
    },
    {
      name: 'conclave_wait_circles',
      help: 'Number of wait cycles between processes (possible deadlocks).',
      samples: [[{}, cycleCount]],
    },
  ];
}

function causeGauge({ causes, namespaces }: Summary): Metric {
  const omitted = new Set(namespaces.slice(limits.namespaces).map(({ name }) => name));
  return {
    name: 'conclave_problem_causes',
    help: 'Number of root causes by cause and severity. The namespace is empty for problems of etcd itself.',
    samples: causes.flatMap(({ namespace = '', cause, severity, count }): readonly Sample[] =>
      omitted.has(namespace) ? [] : [[{ namespace, cause, severity }, count]],
    ),
  };
}

function etcdGauges({ members, alarms }: StoreView): readonly Metric[] {
  return [
    {
      name: 'conclave_etcd_member_up',
      help: 'Whether the etcd member is reachable and has a leader (1) or not (0).',
      samples: members.map(({ name, error }) => [{ member: name }, Number(error === undefined)]),
    },
    {
      name: 'conclave_etcd_database_size_bytes',
      help: 'Size of the database of the etcd member on disk. etcd exports its quota as etcd_server_quota_backend_bytes.',
      samples: members.flatMap(({ name, databaseBytes }): readonly Sample[] =>
        databaseBytes === undefined ? [] : [[{ member: name }, databaseBytes]],
      ),
    },
    {
      name: 'conclave_etcd_alarms',
      help: 'Number of active etcd alarms. During a NOSPACE alarm, etcd rejects writes.',
      samples: [[{}, alarms.length]],
    },
  ];
}

/** Returns 0 for a start in the future, which clock skew can cause. */
function secondsBetween(since: string | undefined, at: string): number {
  if (since === undefined) return Number.NaN;
  return Math.max(0, fromIsoTime(at) - fromIsoTime(since)) / 1_000;
}

function textOf(metrics: readonly Metric[]): string {
  return metrics
    .map(({ name, help, type = 'gauge', samples }) => {
      const lines = samples.map(([labels, value]) => `${name}${labelsText(labels)} ${value}\n`);
      return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`;
    })
    .join('');
}

function labelsText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeLabel(value)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`;
}

function escapeLabel(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
}
