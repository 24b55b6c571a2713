import { expect, it } from 'vitest';

import { documentedTable } from '../../operations/document.js';
import { Metrics } from '../../../src/dashboard/ui/metrics.js';
import { fakeNamespace, fakeQueue, FakeOverview } from './fake-overview.js';
import { parseMetrics } from './metrics-text.js';

type Values = Readonly<Record<string, number>>;

/** Returns the values of a metric, keyed by their label values. */
async function valuesOf(overview: FakeOverview, name: string): Promise<Values> {
  const metric = parseMetrics(await new Metrics(overview).text()).get(name);
  const entries = metric?.samples.map(({ labels, value }) => [Object.values(labels).join(' '), value]) ?? [];
  return Object.fromEntries(entries) as Values;
}

it('reports the job counts by state and the age of the oldest job for each queue', async () => {
  const overview = new FakeOverview();
  overview.queues = [
    fakeQueue('shop', 'mails', {
      jobs: { ready: 3, grouped: 4, delayed: 5, held: 6, running: 7, dead: 8 },
      workers: 2,
      claims: 1,
      isPaused: true,
      oldestSince: '2026-01-02T03:03:04.500Z',
    }),
    fakeQueue('shop', 'bills'),
  ];
  expect(await valuesOf(overview, 'conclave_jobs')).toMatchObject({
    'shop mails ready': 3,
    'shop mails grouped': 4,
    'shop mails delayed': 5,
    'shop mails held': 6,
    'shop mails running': 7,
    'shop mails dead': 8,
    'shop bills ready': 0,
  });
  const ages = await valuesOf(overview, 'conclave_queue_oldest_job_age_seconds');
  expect(ages).toEqual({ 'shop mails': 60.5, 'shop bills': 0 });
  expect(await valuesOf(overview, 'conclave_queue_waiting_workers')).toEqual({
    'shop mails': 2,
    'shop bills': 0,
  });
  expect(await valuesOf(overview, 'conclave_queue_claimed_jobs')).toEqual({
    'shop mails': 1,
    'shop bills': 0,
  });
  expect(await valuesOf(overview, 'conclave_queue_paused')).toEqual({ 'shop mails': 1, 'shop bills': 0 });
});

it('aggregates locks by kind and namespace, and does not count election candidates as waiters', async () => {
  const overview = new FakeOverview();
  const lines = [
    { kind: 'mutex', holders: 2, waiters: 5, oldestSince: '2026-01-02T03:00:00.000Z' },
    { kind: 'semaphore', holders: 1, waiters: 1 },
    { kind: 'rwLock', holders: 1, waiters: 1, oldestSince: '2026-01-02T04:00:00.000Z' },
    { kind: 'election', holders: 1, waiters: 2, oldestSince: '2025-01-02T03:00:00.000Z' },
  ] as const;
  const counts = { lines, members: 4, orphanShards: 3, closedGates: 2, sessions: 9 };
  overview.summary = {
    ...overview.summary,
    namespaces: [fakeNamespace('shop', counts), fakeNamespace('new')],
  };

  expect(await valuesOf(overview, 'conclave_lock_holders')).toMatchObject({
    'shop mutex': 2,
    'new mutex': 0,
  });
  expect(await valuesOf(overview, 'conclave_lock_waiters')).toMatchObject({
    'shop mutex': 5,
    'shop rwLock': 1,
  });
  expect(await valuesOf(overview, 'conclave_lock_longest_wait_seconds')).toEqual({
    'shop mutex': 245,
    'shop semaphore': Number.NaN, // a waiter has not recorded its start time
    'shop rwLock': 0, // the waiter's clock is ahead
    'new mutex': 0,
    'new rwLock': 0,
    'new semaphore': 0,
  });
  expect(await valuesOf(overview, 'conclave_election_leaders')).toEqual({ shop: 1, new: 0 });
  expect(await valuesOf(overview, 'conclave_election_candidates')).toEqual({ shop: 2, new: 0 });
  expect(await valuesOf(overview, 'conclave_group_members')).toEqual({ shop: 4, new: 0 });
  expect(await valuesOf(overview, 'conclave_group_orphan_shards')).toEqual({ shop: 3, new: 0 });
  expect(await valuesOf(overview, 'conclave_closed_gates')).toEqual({ shop: 2, new: 0 });
  expect(await valuesOf(overview, 'conclave_sessions')).toEqual({ shop: 9, new: 0 });
});

it('counts all problems, although the summary lists only the first few', async () => {
  const overview = new FakeOverview();
  overview.summary = { ...overview.summary, criticalCount: 60, problemCount: 70 };
  expect(await valuesOf(overview, 'conclave_problems')).toEqual({ critical: 60, warning: 10 });

  overview.cycles = [{ links: [] }];
  expect(await valuesOf(overview, 'conclave_wait_circles')).toEqual({ '': 1 });
});

it('counts root causes by namespace, with an empty namespace for etcd', async () => {
  const overview = new FakeOverview();
  const causes = [
    { namespace: 'shop', cause: 'deadlock', severity: 'critical', count: 2 },
    { cause: 'etcd-quota', severity: 'warning', count: 1 },
  ] as const;
  overview.summary = { ...overview.summary, namespaces: [fakeNamespace('shop')], causes };
  expect(await valuesOf(overview, 'conclave_problem_causes')).toEqual({
    'shop deadlock critical': 2,
    ' etcd-quota warning': 1,
  });
});

it('reports every cause of a queue, so that one problem does not mask the alert of another', async () => {
  const overview = new FakeOverview();
  overview.queues = [
    fakeQueue('shop', 'mails', { causes: ['workers-busy', 'failing'] }),
    fakeQueue('shop', 'healthy'),
  ];
  expect(await valuesOf(overview, 'conclave_queue_problem')).toEqual({
    'shop mails workers-busy': 1,
    'shop mails failing': 1,
  });
});

it('reports the state of the etcd members', async () => {
  const overview = new FakeOverview();
  const members = [
    { name: 'etcd-0', address: 'https://etcd-0:2379', isLeader: true, databaseBytes: 4096 },
    { name: 'etcd-1', address: 'https://etcd-1:2379', isLeader: false, error: 'refused' },
  ];
  overview.summary = {
    ...overview.summary,
    store: { ...overview.summary.store, members, alarms: ['NOSPACE'] },
  };
  expect(await valuesOf(overview, 'conclave_etcd_member_up')).toEqual({ 'etcd-0': 1, 'etcd-1': 0 });
  expect(await valuesOf(overview, 'conclave_etcd_database_size_bytes')).toEqual({ 'etcd-0': 4096 });
  expect(await valuesOf(overview, 'conclave_etcd_alarms')).toEqual({ '': 1 });
});

it('escapes names that contain Prometheus syntax', async () => {
  const names = ['a"b', 'a\\', 'a\\n', 'a\nb 1\n# TYPE x gauge', '} 5', 'ä🔒'];
  const overview = new FakeOverview();
  overview.queues = names.map((name) => fakeQueue('shop', name));
  const paused = parseMetrics(await new Metrics(overview).text()).get('conclave_queue_paused');
  expect(paused?.samples.map(({ labels }) => labels['queue'])).toEqual(names);
});

it('gives each metric a help text and a name that follows Prometheus conventions', async () => {
  const metrics = parseMetrics(await new Metrics(new FakeOverview()).text());
  for (const [name, { help, type }] of metrics) {
    expect(name).toMatch(/^conclave(_[a-z]+)+$/);
    expect(name).not.toMatch(/_(count|sum|bucket|info)$/); // suffixes reserved for other metric types
    expect(help).toMatch(/^[A-Z].*\.$/);
    expect(help).not.toMatch(/\\/);
    expect(type).toBe(name.endsWith('_total') ? 'counter' : 'gauge');
  }
});

// monitoring.md: observability
it('has exactly the metrics and labels that the manual lists', async () => {
  const metrics = parseMetrics(await new Metrics(FakeOverview.withOneOfEach()).text());
  const actual = [...metrics].map(([name, { samples }]) => [name, Object.keys(samples[0]!.labels)] as const);
  const documented = documentedTable('ui-metric-table').flatMap(([names = '', labels = '']) =>
    wordsIn(names).map((name) => [name, wordsIn(labels)] as const),
  );
  expect(new Map(documented)).toEqual(new Map(actual));
});

function wordsIn(cell: string): readonly string[] {
  return cell.match(/\w+/g) ?? [];
}

it('reports no stale values while etcd is unavailable', async () => {
  const overview = new FakeOverview();
  overview.queues = [fakeQueue('shop', 'mails')];
  overview.summary = { ...overview.summary, store: { ...overview.summary.store, isAnswering: false } };
  const metrics = parseMetrics(await new Metrics(overview).text());
  expect([...metrics.keys()]).toEqual([
    'conclave_up',
    'conclave_certificate_expiry_timestamp_seconds',
    'conclave_cluster_replacements_total',
  ]);
  expect(await valuesOf(overview, 'conclave_up')).toEqual({ '': 0 });
});

it('emits at most a few thousand series and counts the omitted queues and namespaces', async () => {
  const overview = new FakeOverview();
  overview.queues = Array.from({ length: 5_050 }, (_, i) =>
    fakeQueue('shop', `q${i}`, { causes: ['no-worker'] }),
  );
  const namespaces = Array.from({ length: 1_000 }, (_, i) => fakeNamespace(`n${i}`));
  const causes = namespaces.map(
    ({ name }) => ({ namespace: name, cause: 'failing', severity: 'warning', count: 1 }) as const,
  );
  overview.summary = { ...overview.summary, namespaces, causes };
  const metrics = parseMetrics(await new Metrics(overview).text());
  const series = [...metrics.values()].reduce((sum, { samples }) => sum + samples.length, 0);
  expect(series).toBeLessThan(6_100);
  expect(await valuesOf(overview, 'conclave_omitted')).toEqual({ queues: 4_650, namespaces: 900 });
});

it('reads only counts, not jobs or locks, and shares one read among concurrent scrapes', async () => {
  const overview = new FakeOverview();
  overview.queues = Array.from({ length: 150 }, (_, i) => fakeQueue('shop', `q${i}`));
  const metrics = new Metrics(overview);
  const texts = await Promise.all([metrics.text(), metrics.text(), metrics.text()]);
  expect(new Set(texts).size).toBe(1);
  expect(overview.requests).toEqual([{ view: 'home' }, { view: 'queues' }, { view: 'queues', after: '100' }]);
  await metrics.text();
  expect(overview.requests).toHaveLength(6);
});

it('reports etcd as down if the read fails, and reads again for the next scrape', async () => {
  const overview = new FakeOverview();
  const metrics = new Metrics(overview);
  const read = overview.read.bind(overview);
  overview.read = () => Promise.reject(new Error('may not read'));
  expect(await metrics.text()).toContain('conclave_up 0');
  overview.read = read;
  expect(await metrics.text()).toContain('conclave_up 1');
});
