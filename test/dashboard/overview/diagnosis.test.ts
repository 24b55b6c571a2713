import { describe, expect, it } from 'vitest';
import { type Delivery, FailJob } from '../../../src/index.js';
import { overQuota } from '../../../src/dashboard/overview/diagnosis/etcd.js';
import type { Finding } from '../../../src/dashboard/overview/diagnosis/finding.js';
import { groupFindings, problemOf } from '../../../src/dashboard/overview/diagnosis/root-causes.js';
import { mentioning } from '../../support/mentioning.js';
import { hang, mails, problem, sceneForEach, times } from './fixture.js';

const scene = sceneForEach();

async function causesAfter(seconds: number): Promise<readonly string[]> {
  await scene.world.advance(seconds * 1_000);
  return scene.causes();
}

function sleep(seconds: number): Promise<void> {
  return scene.world.sleep(scene.worker, seconds * 1_000);
}

async function firstProblem() {
  return (await scene.read({ view: 'home' })).summary.problems[0]!;
}

describe('a backlog of five minutes', () => {
  it('is attributed to busy workers if jobs keep finishing', async () => {
    await scene.enqueue('mails', 60);
    await scene.work(scene.worker.queue('mails'), () => sleep(20), { concurrency: 2 });
    expect(await causesAfter(290)).toEqual([]);
    expect(await causesAfter(15)).toEqual(['workers-busy mails']);
    expect(await firstProblem()).toMatchObject({
      text: expect.stringMatching(mentioning('2 of 2')) as string,
      advice: expect.stringContaining('more workers or') as string,
    });
    await scene.world.advance(300_000);
  });

  it('is attributed to the rate limit, with the time that the backlog takes', async () => {
    await scene.enqueue('mails', 40);
    await scene.work(scene.worker.queue('mails'), () => {}, { rate: { max: 2, perMs: 3_600_000 } });
    expect(await causesAfter(301)).toEqual(['rate-limited mails']);
    expect(await scene.problems()).toEqual([problem('warning', 38, '19 h', '2 per hour')]);
  });

  it.each([
    ['max-running', { max: 1_000, perMs: 1_000 }],
    ['rate-limited', { max: 1, perMs: 100_000 }],
  ])('with both maxRunning and a rate is attributed to the limit that applies: %s', async (cause, rate) => {
    await scene.enqueue('mails', 40);
    for (const client of [scene.worker, scene.api])
      await scene.work(client.queue('mails', { maxRunning: 2 }), () => sleep(20), { concurrency: 3, rate });
    expect(await causesAfter(330)).toEqual([`${cause} mails`]);
    expect(await scene.queues()).toMatchObject([{ processes: 2 }]);
    await scene.world.advance(90_000);
  });

  it('stays attributed to busy workers if their rate is far higher than their throughput', async () => {
    scene.world.latency(scene.worker, { replyMs: 43 });
    await scene.enqueue('mails', 200);
    await scene.work(scene.worker.queue('mails'), () => sleep(4.3), {
      concurrency: 2,
      rate: { max: 100, perMs: 1_000 },
    });
    await scene.world.advance(305_000);
    const seen = new Set<string>();
    for (let i = 0; i < 60; i++) seen.add((await causesAfter(1)).join());
    expect([...seen]).toEqual(['workers-busy mails']);
    await scene.world.advance(150_000);
  });

  it.each(['blocked-by-lock', 'rate-limited'])(
    'is attributed to short waits of the handlers: %s',
    async (cause) => {
      await scene.enqueue('mails', 20);
      for (const client of [scene.worker, scene.api])
        await scene.work(client.queue('mails'), () =>
          cause === 'rate-limited'
            ? client.rateLimiter('r', { max: 1, perMs: 20_000 }).take()
            : client.mutex('m').run(() => scene.world.sleep(client, 20_000)),
        );
      expect(await causesAfter(310)).toEqual([`${cause} mails`]);
      expect((await firstProblem()).advice).toContain('More workers would wait too');
      await scene.world.advance(150_000);
    },
  );

  it('is attributed to the pause alone', async () => {
    await scene.enqueue('mails', 2);
    await scene.api.queue('mails').pause();
    expect(await causesAfter(400)).toEqual(['paused mails']);
  });
});

describe('a queue without a worker', () => {
  it.each([
    ['conclave', 'mail', 'queue mail has'],
    ['shop', 'mails', 'namespace shop has'],
  ])('points to an idle worker in %s on %s', async (namespace, name, hint) => {
    await scene.enqueue('mails', 1);
    await scene.work(scene.worker.inNamespace(namespace).queue(name), () => {});
    expect(await causesAfter(20)).toEqual(['no-worker mails']);
    expect(await firstProblem()).toMatchObject({ resources: [{ namespace, name }] });
    expect(await scene.problems()).toEqual([problem('critical', hint)]);
  });

  it('does not take a queue with another number for a typo', async () => {
    await scene.enqueue('shard-1', 1);
    await scene.work(scene.worker.queue('shard-2'), () => {});
    await scene.world.advance(20_000);
    expect(await firstProblem()).toMatchObject({ cause: 'no-worker', resources: [] });
  });
});

it('names every holder of a semaphore, but no hold time, which differs among them', async () => {
  await scene.api.semaphore('s', { limit: 2 }).acquire();
  await scene.worker.semaphore('s').acquire();
  await scene.wait(scene.viewer.semaphore('s').acquire());
  await scene.world.advance(61_000);
  expect((await firstProblem()).text).toMatch(/held by api and worker$/);
});

it('lists every cause of a queue in its row', async () => {
  await scene.enqueue('mails', 2);
  await (await scene.worker.queue('mails').receive()).fail('declined');
  await scene.api.queue('mails').pause();
  await scene.world.advance(5_000);
  expect(await scene.queues()).toMatchObject([{ causes: ['paused', 'dead-letters'] }]);
});

describe('a handler', () => {
  it('is hung after a minute if jobs are usually fast, which is critical if it blocks the queue', async () => {
    await scene.enqueue('mails', 5);
    await scene.work(scene.worker.queue('mails'), (job) => (job.value < 2 ? sleep(0.1) : hang(job)));
    expect(await causesAfter(55)).toEqual([]);
    expect(await causesAfter(10)).toEqual(['hung-handlers mails']);
    expect(await scene.problems()).toEqual([problem('critical', 'job 2', 'worker', '1 m', '2 more')]);
    expect(await causesAfter(300)).toEqual(['hung-handlers mails']);
  });

  it('is hung only after ten times the usual duration if jobs are slow', async () => {
    await scene.enqueue('mails', 2);
    await scene.work(scene.worker.queue('mails'), (job) => (job.value === 0 ? sleep(120) : hang(job)));
    expect(await causesAfter(120 + 1_190)).toEqual([]);
    expect(await causesAfter(20)).toEqual(['hung-handlers mails']);
    expect(await firstProblem()).toMatchObject({
      severity: 'warning',
      text: expect.stringMatching(mentioning('2 m')) as string,
    });
  });

  it('is probably hung after three minutes if no job has finished and others are waiting', async () => {
    await scene.enqueue('mails', 3);
    await scene.enqueue('export', 1);
    for (const name of ['mails', 'export'])
      await scene.work(scene.worker.queue(name), hang, { concurrency: 2 });
    expect(await causesAfter(170)).toEqual([]);
    expect(await causesAfter(140)).toEqual(['hung-handlers mails']);
    expect((await firstProblem()).title).toContain('probably');
  });

  it.each(['progress', 'step'])(
    'is not hung while it records a %s, and is hung after the last one',
    async (how) => {
      await scene.enqueue('mails', 2);
      await scene.work(scene.worker.queue('mails'), async (job) => {
        if (job.value === 0) return;
        for (let i = 0; i < 6; i++) {
          await sleep(30);
          await (how === 'step' ? job.step(`step-${i}`, () => i) : job.progress(i));
        }
        await hang(job);
      });
      expect(await causesAfter(185)).toEqual([]);
      const { workers, summary } = await scene.read({ view: 'queue', thing: mails });
      expect(Date.parse(summary.at) - Date.parse(workers[0]!.runningSince!)).toBe(185_000);
      expect(await causesAfter(45)).toEqual([]);
      expect(await causesAfter(25)).toEqual(['hung-handlers mails']);
    },
  );

  it('is hung on the first read if its last progress report is old', async () => {
    await scene.enqueue('mails', 2);
    await scene.work(
      scene.worker.queue('mails'),
      (job) => job.value && job.progress(1).then(() => hang(job)),
    );
    expect(await causesAfter(65)).toEqual(['hung-handlers mails']);
  });

  it('is not hung because the failures before it were fast', async () => {
    await scene.enqueue('mails', 6, { attempts: 2, backoff: { minMs: 3_600_000 } });
    await scene.work(scene.worker.queue('mails'), ({ value }) =>
      value < 4 ? Promise.reject(new Error('down')) : sleep(100),
    );
    expect(await causesAfter(90)).toEqual([]);
    await scene.world.advance(120_000);
  });

  it('is not hung because the last count is old', async () => {
    await scene.enqueue('mails', 60);
    await scene.work(scene.worker.queue('mails'), () => sleep(3));
    await causesAfter(10);
    const { views, ended } = scene.watch({ view: 'home' });
    ended.catch(() => {});
    scene.world.partition(scene.viewer);
    await scene.world.advance(90_000);
    scene.world.heal(scene.viewer);
    await scene.world.advance(90_000);
    const causes = new Set(views.flatMap(({ summary }) => summary.problems.map(({ cause }) => cause)));
    expect(causes).toContain('etcd-health');
    expect(causes).not.toContain('hung-handlers');
  });

  it('that hangs does not hide a backlog that the healthy handlers cannot keep up with', async () => {
    await scene.enqueue('mails', 100);
    await scene.work(scene.worker.queue('mails'), (job) => (job.value ? sleep(10) : hang(job)), {
      concurrency: 3,
    });
    expect((await causesAfter(305)).toSorted()).toEqual(['hung-handlers mails', 'workers-busy mails']);
    await scene.world.advance(200_000);
  });
});

describe('a job whose process waits', () => {
  it('for a lock is a consequence of that lock, and leads to its holder', async () => {
    await scene.api.mutex('m').acquire();
    await scene.enqueue('mails', 4);
    await scene.work(scene.worker.queue('mails'), () => scene.worker.mutex('m').run(() => {}), {
      concurrency: 3,
    });
    expect(await causesAfter(310)).toEqual(['lock-wait m > blocked-by-lock mails']);

    const [queue] = await scene.queues();
    expect(queue?.problem).toMatchObject({
      ...{ cause: 'blocked-by-lock', severity: 'critical', rootCause: { cause: 'lock-wait' } },
      ...{ resources: [{ name: 'm' }], processes: [{ name: 'worker' }, { name: 'api' }] },
    });
    expect(queue?.problem?.text).toMatch(mentioning('3 jobs', 'probably', 'held by api'));
    const { job } = await scene.read({ view: 'job', thing: mails, id: '0' });
    expect(job?.blockedBy).toMatchObject({ resource: { name: 'm' }, holders: [{ name: 'api' }] });
  });

  it('for a lock in a deadlock makes one problem with the deadlock and the other waiters', async () => {
    const { api, viewer, worker } = scene;
    await Promise.all([api.mutex('a').acquire(), viewer.mutex('b').acquire()]);
    await scene.wait(Promise.all([api.mutex('b').acquire(), viewer.mutex('a').acquire()]));
    await scene.enqueue('mails', 2);
    await scene.work(worker.queue('mails'), () => worker.mutex('b').run(() => {}));
    expect(await causesAfter(310)).toEqual(['deadlock a > blocked-by-lock mails > lock-wait b']);
    const { page, summary } = await scene.read({ view: 'locks' });
    expect(page.rows.map((row) => row.problem?.cause)).toEqual(['deadlock', 'deadlock']);
    expect(summary.causes).toEqual([
      { namespace: 'conclave', cause: 'deadlock', severity: 'critical', count: 1 },
    ]);
  });

  it('in another namespace, or at a barrier, is a consequence too', async () => {
    await scene.enqueue('mails', 1);
    const barrier = scene.worker.inNamespace('shop').cyclicBarrier('b', { parties: 2 });
    await scene.work(scene.worker.queue('mails'), () => barrier.wait());
    expect(await causesAfter(61)).toEqual(['missing-parties b > blocked-by-barrier mails']);

    const { problems, namespaces } = (await scene.read({ view: 'home' })).summary;
    expect(problems).toMatchObject([{ about: { namespace: 'shop' }, otherNamespaces: ['conclave'] }]);
    expect(namespaces.map(({ name, externalProblems }) => [name, externalProblems])).toEqual([
      ['conclave', { critical: 0, warning: 1 }],
      ['shop', undefined],
    ]);
  });

  it('is reported once while the other jobs of its worker make progress', async () => {
    await scene.api.mutex('m').acquire();
    await scene.enqueue('mails', 5);
    const handler = async (job: Delivery<number>): Promise<void> => {
      if (job.value === 0) await scene.worker.mutex('m').acquire();
      for (let step = 0; step < 17; step++) await sleep(20).then(() => job.progress(step));
    };
    await scene.work(scene.worker.queue('mails'), handler, { concurrency: 3 });
    expect(await causesAfter(310)).toEqual(['lock-wait m > blocked-by-lock mails']);
    await scene.world.advance(400_000);
  });

  it('for a rate limiter is not hung, and is reported after five minutes', async () => {
    await scene.enqueue('mails', 3);
    const limiter = scene.worker.rateLimiter('api', { max: 1, perMs: 3_600_000 });
    await scene.work(scene.worker.queue('mails'), () => limiter.take());
    expect(await causesAfter(290)).toEqual([]);
    expect(await causesAfter(20)).toEqual(['rate-limited api > rate-limited mails']);
  });

  it.each([
    ['before the job was claimed', 0],
    ['long after the handler hung', 200],
  ])('since %s is hung', async (_, seconds) => {
    await scene.api.mutex('m').acquire();
    await scene.enqueue('mails', 3);
    if (seconds === 0) await scene.wait(scene.worker.mutex('m').acquire());
    await scene.work(scene.worker.queue('mails'), hang);
    await scene.world.advance(seconds * 1_000);
    if (seconds > 0) await scene.wait(scene.worker.mutex('m').acquire());
    expect((await causesAfter(200)).toSorted()).toEqual(['hung-handlers mails', 'lock-wait m']);
  });

  it('once is blocked in only one of its queues', async () => {
    await scene.api.mutex('m').acquire();
    for (const name of ['pdf', 'mails']) await scene.enqueue(name, 2);
    await scene.work(scene.worker.queue('pdf'), hang);
    await scene.work(scene.worker.queue('mails'), () => scene.worker.mutex('m').run(() => {}));
    expect((await causesAfter(200)).toSorted()).toEqual([
      'hung-handlers pdf',
      'lock-wait m > blocked-by-lock mails',
    ]);
  });
});

describe('a lock', () => {
  it('whose holder then waits for another lock is a consequence of that lock', async () => {
    await scene.viewer.mutex('inner').acquire();
    await scene.api.mutex('outer').acquire();
    await scene.wait(
      Promise.all([scene.api.mutex('inner').acquire(), scene.worker.mutex('outer').acquire()]),
    );
    expect(await causesAfter(61)).toEqual(['lock-wait inner > lock-wait outer']);
  });

  it('that a hung handler acquired is a consequence of that handler', async () => {
    await scene.enqueue('mails', 2);
    await scene.work(
      scene.worker.queue('mails'),
      (job) => job.value && scene.worker.mutex('m').run(() => hang(job)),
    );
    await scene.wait(scene.api.mutex('m').acquire());
    expect(await causesAfter(61)).toEqual(['hung-handlers mails > lock-wait m']);
  });
});

describe('failures', () => {
  const fail = (): never => {
    throw new Error('connect ECONNREFUSED search:9200');
  };

  it('of every attempt are critical while the jobs are in backoff, until one succeeds', async () => {
    await scene.enqueue('mails', 8, { attempts: 20, backoff: { minMs: 20_000 } });
    let isDown = true;
    await scene.work(scene.worker.queue('mails'), () => isDown && fail());
    expect(await causesAfter(2)).toEqual(['failing mails']);
    expect(await scene.problems()).toEqual([problem('critical', 8, 'ECONNREFUSED search:9200')]);
    isDown = false;
    expect(await causesAfter(25)).toEqual([]);
  });

  it('of every attempt have the dead letters as their consequence, for as long as they continue', async () => {
    await scene.enqueue('mails', 8, { attempts: 1 });
    await scene.work(scene.worker.queue('mails'), fail);
    expect(await causesAfter(2)).toEqual(['failing mails > dead-letters mails']);
    expect(await causesAfter(300)).toEqual(['dead-letters mails']);
  });

  it('of every attempt are found if they are slow and the backoff is short', async () => {
    await scene.enqueue('mails', 100);
    await scene.work(scene.worker.queue('mails', { timeoutMs: 10_000 }), hang);
    expect(await causesAfter(305)).toEqual(['failing mails']);
    expect(await scene.problems()).toEqual([problem('critical', 30, 'last with')]);
  });

  it('of one job on a quiet queue are not those of all jobs', async () => {
    await scene.enqueue('mails', 1, { attempts: 6, backoff: { minMs: 10 } });
    await scene.work(scene.worker.queue('mails'), fail);
    expect(await causesAfter(5)).toEqual(['dead-letters mails']);
  });

  it('end with the first success, even if the worker has not reported it', async () => {
    await scene.work(
      scene.worker.queue('mails'),
      ({ id }) => sleep(0.1).then(() => id === 'good' || fail()),
      { concurrency: 3 },
    );
    await scene.enqueue('mails', 12, { attempts: 1 });
    expect(await causesAfter(5)).toEqual(['failing mails > dead-letters mails']);
    await scene.api.queue('mails').enqueue(1, { id: 'good' });
    expect(await causesAfter(3)).toEqual(['dead-letters mails']);
  });

  it('of one batch are no problem', async () => {
    await scene.enqueue('mails', 20, { backoff: { minMs: 20_000 } });
    let calls = 0;
    const options = { maxBatchSize: 20, onError: () => {} };
    await scene.wait(
      scene.worker.queue('mails').workBatches(() => (calls++ === 0 ? fail() : undefined), options),
    );
    expect(await causesAfter(2)).toEqual([]);
    expect(await scene.queues()).toMatchObject([{ jobs: { delayed: 20 } }]);
  });

  it('of one job among healthy ones are a warning from its third attempt', async () => {
    await scene.enqueue('mails', 3, { attempts: 20, backoff: { minMs: 20_000 } });
    await scene.work(scene.worker.queue('mails'), ({ value }) => value === 0 && fail());
    expect(await causesAfter(25)).toEqual([]);
    await scene.world.advance(40_000);
    expect(await scene.problems()).toEqual([problem('warning', 'job 0', 'ECONNREFUSED')]);
  });

  it('of a dependency name the jobs that it blocks, directly or not, until it is retried', async () => {
    await scene.api.queue('mails').enqueueFlow([
      { id: 'charge', value: 0 },
      { id: 'ship', value: 1, after: ['charge'] },
      { id: 'thank', value: 1, after: ['ship'] },
    ]);
    let isDeclined = true;
    await scene.work(scene.worker.queue('mails'), () => {
      if (isDeclined) throw new FailJob('card declined');
    });
    expect(await causesAfter(1)).toEqual(['dead-dependency mails']);
    expect(await scene.problems()).toEqual([problem('warning', 'ship and thank', 'charge', 'card declined')]);
    isDeclined = false;
    await scene.api.queue('mails').deadLetters.retry('charge');
    expect(await causesAfter(3)).toEqual([]);
  });
});

describe('missing parties', () => {
  it.each([
    ['doubleBarrier', '2 of 3 parties'],
    ['cyclicBarrier', '2 of 3 parties'],
    ['latch', '2 of 3 arrivals'],
  ] as const)('of a %s are reported a minute after the last arrival', async (kind, progress) => {
    const arrive = (client = scene.api): Promise<unknown> => {
      if (kind === 'latch') return client.latch('b', { count: 3 }).arrive();
      return kind === 'doubleBarrier'
        ? client.doubleBarrier('b', { parties: 3 }).enter()
        : client.cyclicBarrier('b', { parties: 3 }).wait();
    };
    await scene.wait(arrive());
    await scene.world.advance(50_000);
    await scene.wait(arrive(scene.worker));
    expect(await causesAfter(50)).toEqual([]);
    expect(await causesAfter(15)).toEqual(['missing-parties b']);
    expect(await scene.problems()).toEqual([problem('warning', progress, 'api and worker')]);
    await scene.wait(arrive(scene.viewer));
    expect(await causesAfter(120)).toEqual([]);
  });

  it('include a party that does not leave a double barrier', async () => {
    const [first] = await Promise.all(
      [scene.api, scene.worker].map((client) => client.doubleBarrier('b', { parties: 2 }).enter()),
    );
    expect(await causesAfter(120)).toEqual([]);
    await scene.wait(first!.leave());
    await scene.world.advance(61_000);
    expect(await scene.problems()).toEqual([problem('warning', '1 of 2', 'leave')]);
  });
});

it('a healthy busy system raises nothing at any time', async () => {
  const { api, worker, world } = scene;
  const queue = api.queue<number>('mails', { attempts: 5, backoff: { minMs: 2_000 } });
  const limiter = worker.rateLimiter('partner', { max: 10, perMs: 10_000 });
  await scene.work(
    worker.queue('mails', { maxRunning: 3 }),
    async ({ value, attempt }) => {
      await limiter.take();
      await worker.mutex('m').run(() => sleep(0.5));
      await sleep(value % 20 === 0 ? 40 : 1);
      if (value % 7 === 0 && attempt === 1) throw new Error('try again');
    },
    { concurrency: 4, rate: { max: 2, perMs: 2_000 } },
  );
  const { views, ended } = scene.watch({ view: 'home' });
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
