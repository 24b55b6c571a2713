import { describe, expect, it } from 'vitest';
import { toText } from '../../../../src/base/bytes.js';
import { type Delivery, FailJob, prefix } from '../../../../src/index.js';
import { overQuota } from '../../../../src/dashboard/overview/diagnosis/etcd.js';
import type { Finding } from '../../../../src/dashboard/overview/diagnosis/finding.js';
import { groupFindings, problemOf } from '../../../../src/dashboard/overview/diagnosis/root-causes.js';
import { mentioning } from '../../../support/mentioning.js';
import { hang, mails, problem, fixtureForEach, times } from '../fixture.js';
import { byFormat } from '../../../support/queue-format.js';

const fixture = fixtureForEach();

async function causesAfter(seconds: number): Promise<readonly string[]> {
  await fixture.world.advance(seconds * 1_000);
  return fixture.causes();
}

function sleep(seconds: number): Promise<void> {
  return fixture.world.sleep(fixture.worker, seconds * 1_000);
}

async function firstProblem() {
  return (await fixture.read({ view: 'home' })).summary.problems[0]!;
}

describe('a backlog of five minutes', () => {
  it('is attributed to busy workers if jobs keep finishing', async () => {
    await fixture.enqueue('mails', 60);
    await fixture.work(fixture.worker.queue('mails'), () => sleep(20), { concurrency: 2 });
    expect(await causesAfter(290)).toEqual([]);
    expect(await causesAfter(15)).toEqual(['workers-busy mails']);
    expect(await firstProblem()).toMatchObject({
      text: expect.stringMatching(mentioning('2 of 2')) as string,
      advice: expect.stringContaining('more workers or') as string,
    });
    await fixture.world.advance(300_000);
  });

  it('is attributed to the rate limit, with the time that the backlog takes', async () => {
    await fixture.enqueue('mails', 40);
    await fixture.work(fixture.worker.queue('mails'), () => {}, { rate: { max: 2, perMs: 3_600_000 } });
    expect(await causesAfter(301)).toEqual(['rate-limited mails']);
    expect(await fixture.problems()).toEqual([problem('warning', 38, '19 h', '2 per hour')]);
  });

  it.each([
    ['max-running', { max: 1_000, perMs: 1_000 }],
    ['rate-limited', { max: 1, perMs: 100_000 }],
  ])('with both maxRunning and a rate is attributed to the limit that applies: %s', async (cause, rate) => {
    await fixture.enqueue('mails', 40);
    for (const client of [fixture.worker, fixture.api])
      await fixture.work(client.queue('mails', { maxRunning: 2 }), () => sleep(20), { concurrency: 3, rate });
    expect(await causesAfter(330)).toEqual([`${cause} mails`]);
    expect(await fixture.queues()).toMatchObject([{ processes: 2 }]);
    await fixture.world.advance(90_000);
  });

  it('stays attributed to busy workers if their rate is far higher than their throughput', async () => {
    fixture.world.latency(fixture.worker, { replyMs: 43 });
    await fixture.enqueue('mails', 200);
    await fixture.work(fixture.worker.queue('mails'), () => sleep(4.3), {
      concurrency: 2,
      rate: { max: 100, perMs: 1_000 },
    });
    await fixture.world.advance(305_000);
    const seen = new Set<string>();
    for (let i = 0; i < 60; i++) seen.add((await causesAfter(1)).join());
    expect([...seen]).toEqual(['workers-busy mails']);
    await fixture.world.advance(150_000);
  });

  it.each(['blocked-by-lock', 'rate-limited'])(
    'is attributed to short waits of the handlers: %s',
    async (cause) => {
      await fixture.enqueue('mails', 20);
      for (const client of [fixture.worker, fixture.api])
        await fixture.work(client.queue('mails'), () =>
          cause === 'rate-limited'
            ? client.rateLimiter('r', { max: 1, perMs: 20_000 }).take()
            : client.mutex('m').run(() => fixture.world.sleep(client, 20_000)),
        );
      expect(await causesAfter(310)).toEqual([`${cause} mails`]);
      expect((await firstProblem()).advice).toContain('More workers would wait too');
      await fixture.world.advance(150_000);
    },
  );

  it('is attributed to the pause alone', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.api.queue('mails').pause();
    expect(await causesAfter(400)).toEqual(['paused mails']);
  });
});

it.each([{}, { group: 'g' }])(
  'does not take canceled jobs for the work of an idle worker that claims nothing: %j',
  async (options) => {
    await fixture.work(fixture.worker.queue('mails'), () => {});
    const waiting = `conclave/queue/mails/${byFormat('workers/t/', 'live/worker/')}`;
    const [ticket] = (await fixture.world.store.get(prefix(waiting))).kvs;
    await fixture.worker.close();
    await fixture.putKeys([ticket!.key], toText(ticket!.value));
    await fixture.enqueue('mails', 50, options);
    fixture.watch({ view: 'home' }).ended.catch(() => {});
    for (let id = 49; id > 30; id--) {
      await fixture.api.queue('mails').cancel(`${id}`);
      await fixture.world.advance(20_000);
    }
    expect(await firstProblem()).toMatchObject({ title: 'Workers not claiming jobs' });
  },
);

describe('a queue without a worker', () => {
  it.each([
    ['conclave', 'mail', 'queue mail has'],
    ['shop', 'mails', 'namespace shop has'],
  ])('points to an idle worker in %s on %s', async (namespace, name, hint) => {
    await fixture.enqueue('mails', 1);
    await fixture.work(fixture.worker.inNamespace(namespace).queue(name), () => {});
    expect(await causesAfter(20)).toEqual(['no-worker mails']);
    expect(await firstProblem()).toMatchObject({ resources: [{ namespace, name }] });
    expect(await fixture.problems()).toEqual([problem('critical', hint)]);
  });

  it('does not take a queue with another number for a typo', async () => {
    await fixture.enqueue('shard-1', 1);
    await fixture.work(fixture.worker.queue('shard-2'), () => {});
    await fixture.world.advance(20_000);
    expect(await firstProblem()).toMatchObject({ cause: 'no-worker', resources: [] });
  });
});

it('names every holder of a semaphore, but no hold time, which differs among them', async () => {
  await fixture.api.semaphore('s', { limit: 2 }).acquire();
  await fixture.worker.semaphore('s', { limit: 2 }).acquire();
  await fixture.wait(fixture.viewer.semaphore('s', { limit: 2 }).acquire());
  await fixture.world.advance(61_000);
  expect((await firstProblem()).text).toMatch(/held by api and worker$/);
});

it('lists every cause of a queue in its row', async () => {
  await fixture.enqueue('mails', 2);
  await (await fixture.worker.queue('mails').receive()).fail('declined');
  await fixture.api.queue('mails').pause();
  await fixture.world.advance(5_000);
  expect(await fixture.queues()).toMatchObject([{ causes: ['paused', 'dead-letters'] }]);
});

it('mentions keepDeadMs for dead letters', async () => {
  await fixture.enqueue('mails', 1);
  await (await fixture.worker.queue('mails').receive()).fail('declined');
  expect((await firstProblem()).advice).toContain('keepDeadMs');
});

describe('a handler', () => {
  it('is hung after a minute if jobs are usually fast, which is critical if it blocks the queue', async () => {
    await fixture.enqueue('mails', 5);
    await fixture.work(fixture.worker.queue('mails'), (job) => (job.value < 2 ? sleep(0.1) : hang(job)));
    expect(await causesAfter(55)).toEqual([]);
    expect(await causesAfter(10)).toEqual(['hung-handlers mails']);
    expect(await fixture.problems()).toEqual([problem('critical', 'job 2', 'worker', '1 m', '2 more')]);
    expect(await causesAfter(300)).toEqual(['hung-handlers mails']);
  });

  it('is hung only after ten times the usual duration if jobs are slow', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.work(fixture.worker.queue('mails'), (job) => (job.value === 0 ? sleep(120) : hang(job)));
    expect(await causesAfter(120 + 1_190)).toEqual([]);
    expect(await causesAfter(20)).toEqual(['hung-handlers mails']);
    expect(await firstProblem()).toMatchObject({
      severity: 'warning',
      text: expect.stringMatching(mentioning('2 m')) as string,
    });
  });

  it('is probably hung after three minutes if no job has finished and others are waiting', async () => {
    await fixture.enqueue('mails', 3);
    await fixture.enqueue('export', 1);
    for (const name of ['mails', 'export'])
      await fixture.work(fixture.worker.queue(name), hang, { concurrency: 2 });
    expect(await causesAfter(170)).toEqual([]);
    expect(await causesAfter(140)).toEqual(['hung-handlers mails']);
    expect((await firstProblem()).title).toContain('probably');
  });

  it.each(['progress', 'step'])(
    'is not hung while it records a %s, and is hung after the last one',
    async (mode) => {
      await fixture.enqueue('mails', 2);
      await fixture.work(fixture.worker.queue('mails'), async (job) => {
        if (job.value === 0) return;
        for (let i = 0; i < 6; i++) {
          await sleep(30);
          await (mode === 'step' ? job.step(`step-${i}`, () => i) : job.progress(i));
        }
        await hang(job);
      });
      expect(await causesAfter(185)).toEqual([]);
      const { workers, summary } = await fixture.read({ view: 'queue', thing: mails });
      expect(Date.parse(summary.at) - Date.parse(workers[0]!.runningSince!)).toBe(185_000);
      expect(await causesAfter(45)).toEqual([]);
      expect(await causesAfter(25)).toEqual(['hung-handlers mails']);
    },
  );

  it('is hung on the first read if its last progress report is old', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.work(
      fixture.worker.queue('mails'),
      (job) => job.value && job.progress(1).then(() => hang(job)),
    );
    expect(await causesAfter(65)).toEqual(['hung-handlers mails']);
  });

  it('is not hung because the failures before it were fast', async () => {
    await fixture.enqueue('mails', 6, { attempts: 2, backoff: { minMs: 3_600_000 } });
    await fixture.work(fixture.worker.queue('mails'), ({ value }) =>
      value < 4 ? Promise.reject(new Error('down')) : sleep(100),
    );
    expect(await causesAfter(90)).toEqual([]);
    await fixture.world.advance(120_000);
  });

  it('is not hung because the last count is old', async () => {
    await fixture.enqueue('mails', 60);
    await fixture.work(fixture.worker.queue('mails'), () => sleep(3));
    await causesAfter(10);
    const { views, ended } = fixture.watch({ view: 'home' });
    ended.catch(() => {});
    fixture.world.partition(fixture.viewer);
    await fixture.world.advance(90_000);
    fixture.world.heal(fixture.viewer);
    await fixture.world.advance(90_000);
    const causes = new Set(views.flatMap(({ summary }) => summary.problems.map(({ cause }) => cause)));
    expect(causes).toContain('etcd-health');
    expect(causes).not.toContain('hung-handlers');
  });

  it('that hangs does not hide a backlog that the healthy handlers cannot keep up with', async () => {
    await fixture.enqueue('mails', 100);
    await fixture.work(fixture.worker.queue('mails'), (job) => (job.value ? sleep(10) : hang(job)), {
      concurrency: 3,
    });
    expect((await causesAfter(305)).toSorted()).toEqual(['hung-handlers mails', 'workers-busy mails']);
    await fixture.world.advance(200_000);
  });
});

describe('a job whose process waits', () => {
  it('for a lock is a consequence of that lock, and leads to its holder', async () => {
    await fixture.api.mutex('m').acquire();
    await fixture.enqueue('mails', 4);
    await fixture.work(fixture.worker.queue('mails'), () => fixture.worker.mutex('m').run(() => {}), {
      concurrency: 3,
    });
    expect(await causesAfter(310)).toEqual(['lock-wait m > blocked-by-lock mails']);

    const [queue] = await fixture.queues();
    expect(queue?.problem).toMatchObject({
      ...{ cause: 'blocked-by-lock', severity: 'critical', rootCause: { cause: 'lock-wait' } },
      ...{ resources: [{ name: 'm' }], processes: [{ name: 'worker' }, { name: 'api' }] },
    });
    expect(queue?.problem?.text).toMatch(mentioning('3 jobs', 'probably', 'held by api'));
    const { job } = await fixture.read({ view: 'job', thing: mails, id: '0' });
    expect(job?.blockedBy).toMatchObject({ resource: { name: 'm' }, holders: [{ name: 'api' }] });
  });

  it('for a lock in a deadlock makes one problem with the deadlock and the other waiters', async () => {
    const { api, viewer, worker } = fixture;
    await Promise.all([api.mutex('a').acquire(), viewer.mutex('b').acquire()]);
    await fixture.wait(Promise.all([api.mutex('b').acquire(), viewer.mutex('a').acquire()]));
    await fixture.enqueue('mails', 2);
    await fixture.work(worker.queue('mails'), () => worker.mutex('b').run(() => {}));
    expect(await causesAfter(310)).toEqual(['deadlock a > blocked-by-lock mails > lock-wait b']);
    const { page, summary } = await fixture.read({ view: 'locks' });
    expect(page.rows.map((row) => row.problem?.cause)).toEqual(['deadlock', 'deadlock']);
    expect(summary.causes).toEqual([
      { namespace: 'conclave', cause: 'deadlock', severity: 'critical', count: 1 },
    ]);
  });

  it('in another namespace, or at a barrier, is a consequence too', async () => {
    await fixture.enqueue('mails', 1);
    const barrier = fixture.worker.inNamespace('shop').cyclicBarrier('b', { parties: 2 });
    await fixture.work(fixture.worker.queue('mails'), () => barrier.wait());
    expect(await causesAfter(61)).toEqual(['missing-parties b > blocked-by-barrier mails']);

    const { problems, namespaces } = (await fixture.read({ view: 'home' })).summary;
    expect(problems).toMatchObject([{ about: { namespace: 'shop' }, otherNamespaces: ['conclave'] }]);
    expect(namespaces.map(({ name, externalProblems }) => [name, externalProblems])).toEqual([
      ['conclave', { critical: 0, warning: 1 }],
      ['shop', undefined],
    ]);
  });

  it('is reported once while the other jobs of its worker make progress', async () => {
    await fixture.api.mutex('m').acquire();
    await fixture.enqueue('mails', 5);
    const handler = async (job: Delivery<number>): Promise<void> => {
      if (job.value === 0) await fixture.worker.mutex('m').acquire();
      for (let step = 0; step < 17; step++) await sleep(20).then(() => job.progress(step));
    };
    await fixture.work(fixture.worker.queue('mails'), handler, { concurrency: 3 });
    expect(await causesAfter(310)).toEqual(['lock-wait m > blocked-by-lock mails']);
    await fixture.world.advance(400_000);
  });

  it('for a rate limiter is not hung, and is reported after five minutes', async () => {
    await fixture.enqueue('mails', 3);
    const limiter = fixture.worker.rateLimiter('api', { max: 1, perMs: 3_600_000 });
    await fixture.work(fixture.worker.queue('mails'), () => limiter.take());
    expect(await causesAfter(290)).toEqual([]);
    expect(await causesAfter(20)).toEqual(['rate-limited api > rate-limited mails']);
  });

  it.each([
    ['before the job was claimed', 0],
    ['long after the handler hung', 200],
  ])('since %s is hung', async (_, seconds) => {
    await fixture.api.mutex('m').acquire();
    await fixture.enqueue('mails', 3);
    if (seconds === 0) await fixture.wait(fixture.worker.mutex('m').acquire());
    await fixture.work(fixture.worker.queue('mails'), hang);
    await fixture.world.advance(seconds * 1_000);
    if (seconds > 0) await fixture.wait(fixture.worker.mutex('m').acquire());
    expect((await causesAfter(200)).toSorted()).toEqual(['hung-handlers mails', 'lock-wait m']);
  });

  it('once is blocked in only one of its queues', async () => {
    await fixture.api.mutex('m').acquire();
    for (const name of ['pdf', 'mails']) await fixture.enqueue(name, 2);
    await fixture.work(fixture.worker.queue('pdf'), hang);
    await fixture.work(fixture.worker.queue('mails'), () => fixture.worker.mutex('m').run(() => {}));
    expect((await causesAfter(200)).toSorted()).toEqual([
      'hung-handlers pdf',
      'lock-wait m > blocked-by-lock mails',
    ]);
  });
});

describe('a lock', () => {
  it('whose holder then waits for another lock is a consequence of that lock', async () => {
    await fixture.viewer.mutex('inner').acquire();
    await fixture.api.mutex('outer').acquire();
    await fixture.wait(
      Promise.all([fixture.api.mutex('inner').acquire(), fixture.worker.mutex('outer').acquire()]),
    );
    expect(await causesAfter(61)).toEqual(['lock-wait inner > lock-wait outer']);
  });

  it('that a hung handler acquired is a consequence of that handler', async () => {
    await fixture.enqueue('mails', 2);
    await fixture.work(
      fixture.worker.queue('mails'),
      (job) => job.value && fixture.worker.mutex('m').run(() => hang(job)),
    );
    await fixture.wait(fixture.api.mutex('m').acquire());
    expect(await causesAfter(61)).toEqual(['hung-handlers mails > lock-wait m']);
  });
});

describe('failures', () => {
  const fail = (): never => {
    throw new Error('connect ECONNREFUSED search:9200');
  };

  it('of every attempt are critical while the jobs are in backoff, until one succeeds', async () => {
    await fixture.enqueue('mails', 8, { attempts: 20, backoff: { minMs: 20_000 } });
    let isDown = true;
    await fixture.work(fixture.worker.queue('mails'), () => isDown && fail());
    expect(await causesAfter(2)).toEqual(['failing mails']);
    expect(await fixture.problems()).toEqual([problem('critical', 8, 'ECONNREFUSED search:9200')]);
    isDown = false;
    expect(await causesAfter(25)).toEqual([]);
  });

  it.each([
    ['api', 'worker'],
    ['worker', 'api'],
  ] as const)(
    'of every attempt are reported with the newest error, after %s and then %s failed',
    async (...names) => {
      await fixture.enqueue('mails', 8, { attempts: 20, backoff: { minMs: 600_000 } });
      for (const name of names) {
        let attempts = 0;
        await fixture.work(fixture[name].queue('mails'), (job) => {
          if (++attempts > 3) return hang(job);
          throw new Error(`${name} is down`);
        });
        await fixture.world.advance(2_000);
      }
      await fixture.world.advance(2_000);
      expect(await fixture.problems()).toEqual([problem('critical', `last with Error: ${names[1]} is down`)]);
    },
  );

  it('of every attempt have the dead letters as their consequence, for as long as they continue', async () => {
    await fixture.enqueue('mails', 8, { attempts: 1 });
    await fixture.work(fixture.worker.queue('mails'), fail);
    expect(await causesAfter(2)).toEqual(['failing mails > dead-letters mails']);
    expect(await causesAfter(300)).toEqual(['dead-letters mails']);
  });

  it('of every attempt are found if they are slow and the backoff is short', async () => {
    await fixture.enqueue('mails', 100);
    await fixture.work(fixture.worker.queue('mails', { timeoutMs: 10_000 }), hang);
    expect(await causesAfter(305)).toEqual(['failing mails']);
    expect(await fixture.problems()).toEqual([problem('critical', 30, 'last with')]);
  });

  it('of one job on a quiet queue are not those of all jobs', async () => {
    await fixture.enqueue('mails', 1, { attempts: 6, backoff: { minMs: 10 } });
    await fixture.work(fixture.worker.queue('mails'), fail);
    expect(await causesAfter(5)).toEqual(['dead-letters mails']);
  });

  it('end with the first success, even if the worker has not reported it', async () => {
    await fixture.work(
      fixture.worker.queue('mails'),
      ({ id }) => sleep(0.1).then(() => id === 'good' || fail()),
      { concurrency: 3 },
    );
    await fixture.enqueue('mails', 12, { attempts: 1 });
    expect(await causesAfter(5)).toEqual(['failing mails > dead-letters mails']);
    await fixture.api.queue('mails').enqueue(1, { id: 'good' });
    expect(await causesAfter(3)).toEqual(['dead-letters mails']);
  });

  it('of one batch are no problem', async () => {
    await fixture.enqueue('mails', 20, { backoff: { minMs: 20_000 } });
    let calls = 0;
    const options = { maxBatchSize: 20, onError: () => {} };
    await fixture.wait(
      fixture.worker.queue('mails').workBatches(() => (calls++ === 0 ? fail() : undefined), options),
    );
    expect(await causesAfter(2)).toEqual([]);
    expect(await fixture.queues()).toMatchObject([{ jobs: { delayed: 20 } }]);
  });

  it('of one job among healthy ones are a warning from its third attempt', async () => {
    await fixture.enqueue('mails', 3, { attempts: 20, backoff: { minMs: 20_000 } });
    await fixture.work(fixture.worker.queue('mails'), ({ value }) => value === 0 && fail());
    expect(await causesAfter(25)).toEqual([]);
    await fixture.world.advance(40_000);
    expect(await fixture.problems()).toEqual([problem('warning', 'job 0', 'ECONNREFUSED')]);
  });

  it('of a dependency name the jobs that it blocks, directly or not, until it is retried', async () => {
    await fixture.api.queue('mails').enqueueFlow([
      { id: 'charge', value: 0 },
      { id: 'ship', value: 1, after: ['charge'] },
      { id: 'thank', value: 1, after: ['ship'] },
    ]);
    let isDeclined = true;
    await fixture.work(fixture.worker.queue('mails'), () => {
      if (isDeclined) throw new FailJob('card declined');
    });
    expect(await causesAfter(1)).toEqual(['dead-dependency mails']);
    expect(await fixture.problems()).toEqual([
      problem('warning', 'ship and thank', 'charge', 'card declined'),
    ]);
    isDeclined = false;
    await fixture.api.queue('mails').deadLetters.retry('charge');
    expect(await causesAfter(3)).toEqual([]);
  });
});

describe('missing parties', () => {
  it.each([
    ['doubleBarrier', '2 of 3 parties'],
    ['cyclicBarrier', '2 of 3 parties'],
    ['latch', '2 of 3 arrivals'],
  ] as const)('of a %s are reported a minute after the last arrival', async (kind, progress) => {
    const arrive = (client = fixture.api): Promise<unknown> => {
      if (kind === 'latch') return client.latch('b', { count: 3 }).arrive();
      return kind === 'doubleBarrier'
        ? client.doubleBarrier('b', { parties: 3 }).enter()
        : client.cyclicBarrier('b', { parties: 3 }).wait();
    };
    await fixture.wait(arrive());
    await fixture.world.advance(50_000);
    await fixture.wait(arrive(fixture.worker));
    expect(await causesAfter(50)).toEqual([]);
    expect(await causesAfter(15)).toEqual(['missing-parties b']);
    expect(await fixture.problems()).toEqual([problem('warning', progress, 'api and worker')]);
    await fixture.wait(arrive(fixture.viewer));
    expect(await causesAfter(120)).toEqual([]);
  });

  it('include a party that does not leave a double barrier', async () => {
    const [first] = await Promise.all(
      [fixture.api, fixture.worker].map((client) => client.doubleBarrier('b', { parties: 2 }).enter()),
    );
    expect(await causesAfter(120)).toEqual([]);
    await fixture.wait(first!.leave());
    await fixture.world.advance(61_000);
    expect(await fixture.problems()).toEqual([problem('warning', '1 of 2', 'leave')]);
  });
});

it('a healthy busy system raises nothing at any time', async () => {
  const { api, worker, world } = fixture;
  const queue = api.queue<number>('mails', { attempts: 5, backoff: { minMs: 2_000 } });
  const limiter = worker.rateLimiter('partner', { max: 10, perMs: 10_000 });
  await fixture.work(
    worker.queue('mails', { maxRunning: 3 }),
    async ({ value, attempt }) => {
      await limiter.take();
      await worker.mutex('m').run(() => sleep(0.5));
      await sleep(value % 20 === 0 ? 40 : 1);
      if (value % 7 === 0 && attempt === 1) throw new Error('try again');
    },
    { concurrency: 4, rate: { max: 2, perMs: 2_000 } },
  );
  const { views, ended } = fixture.watch({ view: 'home' });
  ended.catch(() => {});
  for (let burst = 0; burst < 6; burst++) {
    await queue.enqueueAll(times(20, (i) => ({ value: burst * 20 + i })));
    await world.advance(60_000);
  }
  await world.advance(60_000);
  expect(views.length).toBeGreaterThan(100);
  expect(views.flatMap(({ summary }) => summary.problems)).toEqual([]);
  expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });
});

describe('root causes', () => {
  const finding = (text: string, more: Partial<Finding>): Finding => ({
    ...{ cause: 'lock-wait', severity: 'warning', title: '', text, advice: '', ageMs: 0 },
    ...more,
  });
  const problemsOf = (findings: Finding[]) =>
    groupFindings(findings).rootCauses.map((root) => problemOf(root));
  const textsOf = (...findings: Finding[]): unknown =>
    problemsOf(findings).map((root) => [root, ...root.consequences].map(({ text }) => text));

  it('keep every finding if the findings explain each other', () => {
    expect(
      textsOf(
        finding('a', { causedBy: 'b' }),
        finding('b', { explains: ['b'], causedBy: 'c' }),
        finding('c', { explains: ['c'], causedBy: 'b' }),
        finding('d', { causedBy: overQuota }),
      ),
    ).toEqual([['b', 'a', 'c'], ['d']]);
  });

  it('list ten consequences, count all of them, and take their severity', () => {
    const consequences = times(12, (i) => finding(`${i}`, { causedBy: 'a', severity: 'critical' }));
    expect(problemsOf([finding('a', { explains: ['a'] }), ...consequences])).toMatchObject([
      { severity: 'critical', consequences: { length: 10 }, consequenceCount: 12 },
    ]);
  });
});
