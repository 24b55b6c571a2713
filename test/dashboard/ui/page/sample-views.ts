import type {
  GateView,
  GroupView,
  JobView,
  LockView,
  Page,
  Problem,
  QueueView,
  Summary,
  ResourceId,
  TicketView,
  View,
} from '../../../../src/dashboard/overview/views.js';
import type { Holder } from '../../../../src/core/session/holder.js';

/** Sample views in the format that the server sends. Each test overrides the fields that it is about. */

export function ago(seconds: number): string {
  return new Date(Date.now() - seconds * 1_000).toISOString();
}

export function holder(name: string): Holder {
  return { name, host: 'node-3', pid: 4_711, ns: 'shop' };
}

export function ticket(name: string, seconds: number, more: Partial<TicketView> = {}): TicketView {
  return {
    key: `shop/lock/x/${name}`,
    fencingToken: String(1_000 + seconds),
    holder: holder(name),
    lease: name,
    since: ago(seconds),
    heldSince: ago(seconds),
    ...more,
  };
}

export function lock(
  name: string,
  holders: readonly TicketView[],
  waiters: readonly TicketView[] = [],
): LockView {
  return {
    namespace: 'shop',
    kind: 'mutex',
    name,
    holders,
    holderCount: holders.length,
    waiters,
    waiterCount: waiters.length,
  };
}

export function queue(
  name: string,
  jobs: Partial<QueueView['jobs']>,
  more: Partial<QueueView> = {},
): QueueView {
  return {
    namespace: 'shop',
    kind: 'queue',
    name,
    jobs: { ready: 0, grouped: 0, delayed: 0, held: 0, running: 0, dead: 0, ...jobs },
    workers: 0,
    processes: 0,
    claims: 0,
    isPaused: false,
    ...more,
  };
}

export function pageOf<Row>(...rows: readonly Row[]): Page<Row> {
  return { rows, count: rows.length };
}

export function summary(more: Partial<Summary> = {}): Summary {
  const at = new Date().toISOString();
  return {
    at,
    revision: '81234',
    store: {
      isAnswering: true,
      asOf: at,
      endpoints: ['http://127.0.0.1:2379'],
      members: [
        {
          name: 'm1',
          address: 'http://10.0.0.1:2379',
          isLeader: true,
          version: '3.6.4',
          databaseBytes: 48_300_000,
        },
        {
          name: 'm2',
          address: 'http://10.0.0.2:2379',
          isLeader: false,
          version: '3.6.4',
          databaseBytes: 48_200_000,
        },
        { name: 'm3', address: 'http://10.0.0.3:2379', isLeader: false, error: 'unreachable for 4 m' },
      ],
      alarms: [],
    },
    namespaces: [namespace('shop')],
    problems: [],
    causes: [],
    problemCount: 0,
    criticalCount: 0,
    allowsChanges: false,
    ...more,
  };
}

export function namespace(name: string): Summary['namespaces'][number] {
  return {
    name,
    locks: 3,
    elections: 1,
    waiters: 5,
    queues: 3,
    jobs: 1_240,
    dead: 2,
    members: 3,
    sessions: 12,
    barriers: 0,
    rateLimiters: 0,
  };
}

type Home = Extract<View, { readonly view: 'home' }>;

export function home(first: Partial<Home['first']> = {}, more: Partial<Home> = {}): Home {
  const none = { rows: [], count: 0 };
  return {
    view: 'home',
    summary: summary(),
    circles: [],
    first: {
      locks: none,
      elections: none,
      queues: none,
      groups: none,
      gates: none,
      barriers: none,
      rateLimiters: none,
      processes: none,
      ...first,
    },
    ...more,
  };
}

export const mails: ResourceId = { namespace: 'shop', kind: 'queue', name: 'mails' };

/** Returns a critical problem without consequences, unless `fields` specifies otherwise. */
export function problem(fields: Pick<Problem, 'cause' | 'title' | 'text'> & Partial<Problem>): Problem {
  const consequenceCount = fields.consequences?.length ?? 0;
  return {
    severity: 'critical',
    advice: 'Check the process.',
    resources: [],
    processes: [],
    consequences: [],
    consequenceCount,
    ...fields,
  };
}

export const mailsPaused: Problem = problem({
  cause: 'paused',
  title: 'Paused',
  about: mails,
  text: 'queue mails is paused by ops and has 1,204 waiting jobs',
  advice: 'To resume it, run conclave queue resume mails',
});

/** Returns a home view with many resources, a stuck queue and a wait cycle between two sessions. */
export function busyHome(): Home {
  const group: GroupView = {
    namespace: 'shop',
    kind: 'group',
    name: 'indexers',
    memberCount: 3,
    members: [],
    shardCount: 64,
    orphanShards: [],
  };
  const gate: GateView = {
    namespace: 'shop',
    kind: 'gate',
    name: 'checkout',
    revision: '512',
    closedBy: holder('deploy'),
    since: ago(95),
  };
  const locks = [
    lock(
      'orders/42',
      [ticket('api-7', 192)],
      [ticket('api-3', 120), ticket('api-9', 70), ticket('worker-1', 12)],
    ),
    lock('stock/7', [ticket('api-3', 200)], [ticket('api-7', 65)]),
    { ...lock('reports', [ticket('reporter', 4_000)]), kind: 'semaphore' as const, limit: 4 },
    lock('migrations', [ticket('deploy', 31)]),
  ];
  return home(
    {
      locks: pageOf(...locks),
      queues: pageOf(
        queue(
          'mails',
          { ready: 1_204, dead: 2 },
          { isPaused: true, pausedBy: holder('ops'), pausedSince: ago(192), oldestSince: ago(700) },
        ),
        queue('thumbnails', { ready: 310, running: 8 }, { workers: 0, oldestSince: ago(42) }),
        queue('invoices', { delayed: 12, running: 1 }, { workers: 3 }),
      ),
      elections: pageOf({
        ...lock('scheduler', [ticket('node-1', 86_000)], [ticket('node-2', 85_000)]),
        kind: 'election' as const,
      }),
      groups: pageOf(group),
      gates: pageOf(gate),
    },
    {
      summary: summary({
        problems: [
          mailsPaused,
          problem({
            cause: 'deadlock',
            title: 'Deadlock',
            about: locks[0]!,
            text: 'api-7 and api-3 have been waiting for each other for 1 m 5 s',
            advice: 'Force-release one of the locks.',
          }),
          problem({
            cause: 'dead-letters',
            title: 'Dead letters',
            severity: 'warning',
            about: mails,
            text: '2 jobs of mails are dead letters',
            advice: 'See their errors, then retry or drop them.',
          }),
        ],
        problemCount: 3,
        criticalCount: 2,
      }),
      circles: [
        {
          links: [
            { thing: locks[0]!, holder: holder('api-7'), lease: 'api-7' },
            { thing: locks[1]!, holder: holder('api-3'), lease: 'api-3' },
          ],
        },
      ],
    },
  );
}

export function job(id: string, more: Partial<JobView> = {}): JobView {
  return {
    id,
    state: 'ready',
    value: JSON.stringify({ to: `customer-${id}@example.com`, template: 'receipt', order: 42 }),
    priority: 0,
    enqueuedAt: ago(700),
    attempts: 0,
    failures: 0,
    crashes: 0,
    errors: [],
    ...more,
  };
}
