import type { ConnectionState, Overview } from '../../../src/dashboard/overview/overview.js';
import type {
  WaitCycle,
  NamespaceView,
  QueueView,
  Summary,
  View,
  ViewRequest,
} from '../../../src/dashboard/overview/views.js';

const at = '2026-01-02T03:04:05.000Z';

export function fakeNamespace(name: string, overrides: Partial<NamespaceView> = {}): NamespaceView {
  const none = { locks: 0, elections: 0, waiters: 0, queues: 0, jobs: 0, dead: 0, members: 0, sessions: 0 };
  return { name, ...none, barriers: 0, rateLimiters: 0, ...overrides };
}

export function fakeQueue(namespace: string, name: string, overrides: Partial<QueueView> = {}): QueueView {
  const jobs = { ready: 0, grouped: 0, delayed: 0, held: 0, running: 0, dead: 0 };
  return {
    namespace,
    kind: 'queue',
    name,
    jobs,
    workers: 0,
    processes: 0,
    claims: 0,
    isPaused: false,
    ...overrides,
  };
}

/** A fake overview that serves data set by the test and records each read. */
export class FakeOverview implements Overview {
  /** The views that were requested. */
  readonly requests: ViewRequest[] = [];
  queues: readonly QueueView[] = [];
  cycles: readonly WaitCycle[] = [];
  summary: Summary = {
    at,
    revision: '17',
    store: { isAnswering: true, asOf: at, endpoints: ['http://127.0.0.1:2379'], members: [], alarms: [] },
    namespaces: [],
    problems: [],
    problemCount: 0,
    criticalCount: 0,
    causes: [],
    allowsChanges: false,
  };

  /** Creates a fake with enough data for every metric to have a series. */
  static withOneOfEach(): FakeOverview {
    const fake = new FakeOverview();
    const member = { name: 'etcd-0', address: 'https://etcd-0:2379', isLeader: true, databaseBytes: 1 };
    fake.queues = (
      ['no-worker', 'failing', 'hung-handlers', 'blocked-by-lock', 'postponing', 'schedule-blocked'] as const
    ).map((cause) => fakeQueue('shop', cause, { causes: [cause], oldestGroupedSince: at, overdueSince: at }));
    fake.summary = {
      ...fake.summary,
      namespaces: [fakeNamespace('shop')],
      causes: (['no-worker', 'failing', 'missing-parties', 'unreadable'] as const).map((cause) => ({
        namespace: 'shop',
        cause,
        severity: 'critical',
        count: 1,
      })),
      store: { ...fake.summary.store, members: [member] },
    };
    return fake;
  }

  async read(request: ViewRequest): Promise<View> {
    this.requests.push(request);
    const { summary, cycles } = this;
    const none = { rows: [], count: 0 };
    const first = {
      locks: none,
      elections: none,
      queues: none,
      groups: none,
      gates: none,
      barriers: none,
      rateLimiters: none,
      processes: none,
    };
    if (request.view === 'home') return { view: 'home', summary, circles: cycles, first };
    if (request.view !== 'queues') throw new Error(`the fake has no ${request.view} view`);
    const start = Number(request.after ?? 0);
    const end = start + 100;
    const next = end < this.queues.length ? { next: String(end) } : {};
    const page = { rows: this.queues.slice(start, end), count: this.queues.length, ...next };
    return { view: 'queues', summary, page };
  }

  async connection(): Promise<ConnectionState> {
    const certificates = [
      { role: 'server', endpoint: 'https://etcd-0:2379', expiresAt: 1_000 },
      { role: 'client', expiresAt: 2_000 },
      { role: 'authority', expiresAt: 3_000 },
    ];
    return { certificates, replacements: 0 };
  }

  async *watch(): AsyncGenerator<View, void, undefined> {
    throw new Error('the fake does not support watch');
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
