import { describe, expect, it } from 'vitest';
import { toText } from '../../../../src/base/bytes.js';
import { Metrics } from '../../../../src/dashboard/ui/metrics.js';
import { QueueLayout } from '../../../../src/queue/model/keys.js';
import { fixtureForEach, mails, problem, times } from '../fixture.js';
import { assertsFormat1, byFormat } from '../../../support/queue-format.js';

const fixture = fixtureForEach();
const hourly = { max: 2, perMs: 3_600_000 };
const acme = { group: 'acme' };

async function causesAfter(seconds: number): Promise<readonly string[]> {
  await fixture.world.advance(seconds * 1_000);
  return fixture.causes();
}

function slow({ signal }: { readonly signal: AbortSignal }): Promise<void> {
  return fixture.world.sleep(fixture.worker, 29_000, { signal });
}

function queue() {
  return fixture.api.queue<number>('mails');
}

describe('a grouped job that has waited five minutes', () => {
  it('is attributed to busy workers if more jobs are ready than can start', async () => {
    await queue().enqueueAll(times(60, (value) => ({ value, group: `tenant-${value % 4}` })));
    await fixture.work(fixture.worker.queue('mails'), slow, { concurrency: 2 });
    expect(await causesAfter(285)).toEqual([]);
    expect(await causesAfter(20)).toEqual(['workers-busy mails']);
    expect(await fixture.problems()).toEqual([
      problem('warning', byFormat('2 ready and 36 grouped', '38 grouped'), 'group tenant'),
    ]);
  });

  it.each([
    ['group-concurrency', '2 (default)', { groupConcurrency: 2 }, undefined],
    ['group-concurrency', '3 (override)', { groupConcurrency: 2 }, { concurrency: 3 }],
    ['group-concurrency', '1 (strictGroupOrder)', { strictGroupOrder: true }, undefined],
    ['group-concurrency', '1 (strictGroupOrder)', { strictGroupOrder: true }, { concurrency: 3 }],
    ['group-concurrency', '1 (default)', { groupRate: { max: 100, perMs: 1_000 } }, undefined],
    ['group-rate', '2 per hour (default)', { groupRate: hourly }, undefined],
    ['group-rate', '1 per minute (override)', { groupRate: hourly }, { rate: { max: 1, perMs: 60_000 } }],
  ])('is attributed to %s of %s', async (cause, limit, defaults, overrides) => {
    if (overrides) await queue().setLimits({ ...acme, ...overrides });
    await fixture.enqueue('mails', 60, acme);
    await fixture.work(fixture.worker.queue('mails', defaults), slow, { concurrency: 5 });
    await fixture.world.advance(300_000);
    for (let i = 0; i < 6; i++) expect(await causesAfter(7)).toEqual([`${cause} mails`]);
    const { problems } = await fixture.read({ view: 'queue', thing: mails });
    expect(problems).toMatchObject([{ ...acme, text: expect.stringContaining(limit) as string }]);
  });

  it('is attributed to busy workers if the rates of the groups have room', async () => {
    await queue().enqueueAll(times(60, (value) => ({ value, group: `tenant-${value % 4}` })));
    const groupRate = { max: 50, perMs: 3_600_000 };
    await fixture.work(fixture.worker.queue('mails', { groupRate }), slow, { concurrency: 2 });
    expect(await causesAfter(305)).toEqual(['workers-busy mails']);
  });

  it.each([
    ['an override', { rate: hourly }, {}],
    ["the workers' option", undefined, { rate: hourly }],
  ])("is attributed to the queue's rate from %s", async (_, overrides, options) => {
    if (overrides) await queue().setLimits(overrides);
    await fixture.enqueue('mails', 9, acme);
    await fixture.work(fixture.worker.queue('mails'), slow, { concurrency: 5, ...options });
    expect(await causesAfter(400)).toEqual(['rate-limited mails']);
  });

  it('is attributed to maxRunning if that holds back callers of receive', async () => {
    await queue().enqueueAll(times(60, (value) => ({ value, group: `tenant-${value % 4}` })));
    const limited = fixture.worker.queue('mails', { maxRunning: 2 });
    const consume = async (): Promise<never> => {
      for (;;) {
        const job = await limited.receive();
        await slow(job).then(() => job.ack());
      }
    };
    for (let i = 0; i < 3; i++) await fixture.wait(consume());
    expect(await causesAfter(305)).toEqual(['max-running mails']);
  });

  it('is attributed to missing workers, however many paused groups are older', async () => {
    for (const group of times(25, (i) => `tenant-${i}`)) {
      await queue().pause({ group });
      await queue().enqueue(0, { group });
    }
    await fixture.world.advance(10_000);
    await fixture.enqueue('mails', 2, acme);
    expect(await causesAfter(305)).toEqual(['no-worker mails', 'group-paused mails']);
  });

  it.each(['before', 'after'])(
    'is attributed to a pause from %s its enqueue, and has no age metric',
    async (when) => {
      if (when === 'before') await queue().pause(acme);
      await fixture.enqueue('mails', 3, acme);
      await queue().pause(acme);
      await fixture.work(fixture.worker.queue('mails'), () => {});
      expect(await causesAfter(301)).toEqual(['group-paused mails']);
      expect(await fixture.problems()).toEqual([problem('warning', 'group acme', '3 grouped', 'by api')]);
      expect((await fixture.queues())[0]).not.toHaveProperty('oldestGroupedSince');
      await queue().resume(acme);
      expect(await causesAfter(3)).toEqual([]);
    },
  );

  it('has an age metric without a group label, and reports the loss of its workers', async () => {
    await fixture.enqueue('mails', 5, acme);
    await fixture.work(fixture.worker.queue('mails', { groupRate: hourly }), () => {});
    await fixture.world.advance(400_000);
    const text = await fixture.world.run(new Metrics(fixture.overview).text());
    expect(text).toContain('grouped_job_age_seconds{namespace="conclave",queue="mails"} 400');
    expect(text).not.toContain('acme');
    await fixture.world.run(fixture.worker.close());
    expect(await causesAfter(3)).toEqual(['no-worker mails']);
  });

  it('has not waited during its delay', async () => {
    await fixture.enqueue('mails', 5, { ...acme, delayMs: 600_000 });
    await fixture.work(fixture.worker.queue('mails'), slow, { concurrency: 2 });
    expect(await causesAfter(610)).toEqual([]);
  });
});

it('reports grouped jobs without workers beside a producer that runs maintenance, unless they are paused', async () => {
  await queue().schedule('yearly', '0 0 1 7 *', 0);
  await queue().pause(acme);
  await fixture.enqueue('mails', 2, acme);
  expect(await fixture.causes()).toEqual([]);
  expect(await causesAfter(30)).toEqual([]);
  await queue().resume(acme);
  expect(await causesAfter(10)).toEqual([]);
  expect(await causesAfter(15)).toEqual(['no-worker mails']);
});

it('counts the wait of a retry that blocks its group from its due time', async () => {
  await fixture.enqueue('mails', 1, acme);
  const job = await fixture.world.run(fixture.worker.queue('mails', { strictGroupOrder: true }).receive());
  await fixture.world.run(job.retry({ delayMs: 100_000 }).then(() => fixture.worker.close()));
  expect(await fixture.causes()).toEqual([]);
  expect(await causesAfter(95)).toEqual([]);
  expect(await causesAfter(75)).toEqual(['no-worker mails']);
  expect(await fixture.problems()).toEqual([problem('critical', '1 m')]);
});

it.each([
  ['rate-limited', { rate: hourly }, '2 per hour'],
  ['max-running', { concurrency: 2 }, '2 running jobs'],
])('%s names the override of the queue instead of the default', async (cause, overrides, limit) => {
  await queue().setLimits(overrides);
  await fixture.enqueue('mails', 60);
  const options = { concurrency: 5, rate: { max: 100, perMs: 1_000 } };
  await fixture.work(fixture.worker.queue('mails', { maxRunning: 50 }), slow, options);
  expect(await causesAfter(305)).toEqual([`${cause} mails`]);
  expect(await fixture.problems()).toEqual([problem('warning', limit, 'override')]);
});

it.each([
  ['queue', 'paused'],
  ['group', 'group-paused'],
] as const)(
  'a pause of the %s for Retry-After is a warning only if it keeps recurring',
  async (pause, cause) => {
    await fixture.enqueue('mails', 9, acme);
    await fixture.work(fixture.worker.queue('mails'), (job) => job.postpone({ delayMs: 100_000, pause }));
    expect(await causesAfter(250)).toEqual([]);
    expect(await causesAfter(70)).toEqual([`${cause} mails`]);
    expect(await fixture.problems()).toEqual([problem('warning', 'by worker', 'ends in')]);
  },
);

describe('postponing for half an hour', () => {
  const start = async (count: number, delayMs: number): Promise<void> => {
    await fixture.enqueue('mails', count, acme);
    await fixture.work(fixture.worker.queue('mails'), (job) => job.value < 0 || job.postpone({ delayMs }));
    await fixture.world.advance(1_790_000);
  };

  it('is a problem until a job completes', async () => {
    await start(12, 400_000);
    expect(await fixture.causes()).toEqual([]);
    expect(await causesAfter(20)).toEqual(['postponing mails']);
    expect(await fixture.problems()).toEqual([problem('warning', '12 jobs', 'group acme', '30 m')]);
    await queue().enqueue(-1);
    expect(await causesAfter(4)).toEqual([]);
  });

  it.each([
    ['a few jobs poll', 3, 400_000],
    ['jobs are postponed once, until tomorrow', 12, 86_400_000],
  ])('is no problem if %s', async (_, count, delayMs) => {
    await start(count, delayMs);
    expect(await causesAfter(20)).toEqual([]);
  });
});

it.each([
  ['some-failing', 'one job', 1, () => ({})],
  ['some-failing', 'one group', 30, () => acme],
  ['failing', 'many groups', 30, (i: number) => ({ group: `tenant-${i}` })],
])('failures beside successes are %s if they affect %s', async (cause, _, count, groupOf) => {
  const retries = { attempts: 50, backoff: { minMs: 4_000, maxMs: 4_000 } };
  await queue().enqueueAll(times(count, (i) => ({ value: -1, ...groupOf(i), ...retries })));
  await fixture.work(
    fixture.worker.queue('mails'),
    ({ value }) => value > 0 || Promise.reject(new Error('503')),
  );
  await causesAfter(12);
  for (let i = 0; i < 3; i++) {
    await queue().enqueue(1, { group: 'healthy' });
    expect(await causesAfter(4)).toEqual([`${cause} mails`]);
  }
  if (groupOf(0) === acme) expect(await fixture.problems()).toEqual([problem('warning', 'group acme', 503)]);
});

it('the keys of limits count as no worker, pause, namespace or rate limiter', async () => {
  await queue().setLimits({ concurrency: 3 });
  await queue().pause({ group: 'rate', forMs: 60_000 });
  await fixture.work(fixture.worker.queue('mails'), () => {});
  expect(await causesAfter(5)).toEqual([]);
  const { summary, first } = await fixture.read({ view: 'home' });
  expect(summary.namespaces).toMatchObject([{ name: 'conclave', queues: 1, jobs: 0, rateLimiters: 0 }]);
  expect(first.queues.rows).toMatchObject([{ isPaused: false, workers: 1, processes: 1 }]);
});

describe('the requests for groups', () => {
  async function requestsInTenSeconds(): Promise<number> {
    await causesAfter(4);
    const { length } = fixture.world.calls(fixture.viewer);
    await fixture.world.advance(10_000);
    const asText = (_: string, value: unknown): unknown =>
      value instanceof Uint8Array ? toText(value) : typeof value === 'bigint' ? 0 : value;
    const calls = fixture.world
      .calls(fixture.viewer)
      .slice(length)
      .map((call) => JSON.stringify(call, asText));
    return calls.filter((call) => /mails\/(floor\/group|limits|(live\/)?group\/tenant)/.test(call)).length;
  }

  it('are none without groups, and four per round with many groups, whose longest wait is found', async () => {
    assertsFormat1('the floors of groups');
    await fixture.enqueue('mails', 1);
    await queue().setLimits({ concurrency: 3 });
    expect(await requestsInTenSeconds()).toBe(0);

    const layout = new QueueLayout('conclave', 'mails');
    const lanes = times(3_400, (i) => layout.group(`tenant-${1_000 + i}`).lane(0));
    await fixture.putKeys(
      lanes.flatMap((lane, i) => [lane.floorKey, lane.keyOf(BigInt(3_400 - i), 0, `${i}`)]),
    );
    expect(await requestsInTenSeconds()).toBe(5 * 4);
    await fixture.world.advance(4_000);
    const { jobGroups = [] } = await fixture.read({ view: 'queue', thing: mails });
    expect(jobGroups.map(({ name }) => name)).toEqual(times(20, (i) => `tenant-${4_399 - i}`));
  });

  it('do not grow with the number of groups, whose longest wait is found', async () => {
    await fixture.enqueue('mails', 1);
    expect(await requestsInTenSeconds()).toBe(0);

    for (let i = 0; i < 20; i++) await queue().enqueue(0, { group: `tenant-${4_399 - i}` });
    await queue().enqueueAll(times(3_380, (value) => ({ value, group: `tenant-${1_000 + value}` })));
    expect(await requestsInTenSeconds()).toBeLessThanOrEqual(5 * 4);
    await fixture.world.advance(4_000);
    const { jobGroups = [] } = await fixture.read({ view: 'queue', thing: mails });
    // In format 1, the only job of a group is ready.
    expect(jobGroups.map(({ name }) => name)).toEqual(
      byFormat(
        [],
        times(20, (i) => `tenant-${4_399 - i}`),
      ),
    );
  });
});

it('the group filter restricts the counts and lists, and a finished job keeps its history', async () => {
  for (const group of ['acme', 'globex']) {
    for (const state of ['completed', 'dead', 'running']) {
      await queue().enqueue(0, { id: `${group} ${state}`, group });
      const job = await fixture.world.run(queue().receive());
      if (state !== 'running') await (state === 'dead' ? job.fail('declined') : job.ack());
    }
    await queue().enqueue(0, { id: `${group} grouped`, group });
    await queue().enqueue(0, { id: `${group} delayed`, group, delayMs: 60_000 });
  }
  for (const state of ['completed', 'dead', 'running', 'grouped', 'delayed'] as const)
    for (const group of ['acme', 'globex'])
      expect(
        await fixture.read({ view: 'queue', thing: mails, state, group, order: 'newest' }),
      ).toMatchObject({
        jobs: { count: 1, rows: [{ id: `${group} ${state}`, group }] },
        jobGroup: { name: group, jobs: { ready: 0, grouped: 1, delayed: 1, running: 1, dead: 1 } },
      });
  const { job } = await fixture.read({ view: 'job', thing: mails, id: 'acme completed' });
  expect(job).toMatchObject({ ...acme, attempts: 1, enqueuedAt: expect.any(String) as string });
  await expect(fixture.read({ view: 'queue', thing: mails, group: '' })).rejects.toThrow('group');
});

it('notes a pause immediately, without reporting a problem', async () => {
  const note = async (): Promise<string | undefined> => {
    expect(await causesAfter(4)).toEqual([]);
    return (await fixture.queues())[0]?.note;
  };
  await fixture.work(fixture.worker.queue('mails'), () => {});
  await queue().pause(acme);
  await queue().enqueue(1, acme);
  expect(await note()).toBe('Group acme paused');
  await queue().pause({ group: 'other' });
  await queue().enqueue(1, { group: 'other' });
  expect(await note()).toBe('Group acme and others paused');
  for (const group of ['acme', 'other']) await queue().resume({ group });
  expect(await note()).toBeUndefined();
  await queue().pause({ forMs: 60_000 });
  expect(await note()).toBe('Paused');
});
