import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { type Conclave, UnavailableError } from '../../../../src/index.js';
import { FirstSeen } from '../../../../src/base/first-seen.js';
import { checkShards } from '../../../../src/dashboard/overview/diagnosis/unowned-shards.js';
import { checkEtcd } from '../../../../src/dashboard/overview/diagnosis/etcd.js';
import type { StoreView } from '../../../../src/dashboard/overview/views.js';
import { mentioning } from '../../../support/mentioning.js';
import { mails, problem, fixtureForEach, times } from '../fixture.js';

const fixture = fixtureForEach();

async function problemsAfter(seconds: number): Promise<readonly string[]> {
  await fixture.world.advance(seconds * 1_000);
  return fixture.problems();
}

describe('a lock', () => {
  it('is a problem after a waiter has waited for a minute, unlike an election', async () => {
    for (const client of [fixture.api, fixture.worker, fixture.viewer])
      await fixture.wait(Promise.all([client.mutex('m').acquire(), client.election('e').campaign('v')]));
    expect(await problemsAfter(59)).toEqual([]);
    expect(await problemsAfter(2)).toEqual([problem('warning', 'worker', '1 m', 'api')]);
  });

  it('does not attribute to its new holder the time that the holder spent waiting', async () => {
    const hold = await fixture.api.mutex('m').acquire();
    for (const client of [fixture.worker, fixture.viewer]) await fixture.wait(client.mutex('m').acquire());
    await fixture.world.advance(60_000);
    await hold.release();
    const problems = await fixture.problems();
    expect(problems).toEqual([problem('warning', 'viewer', '1 m', 'worker')]);
    expect(problems.join().match(/\d+ [ms]\b/g)).toEqual(['1 m']); // only the wait time, not the age of the hold
  });

  it('is critical and listed first if its holder has no lease', async () => {
    await fixture.putKeys(['conclave/lock/z/1']);
    await fixture.api.mutex('a').acquire();
    for (const name of ['a', 'z']) await fixture.wait(fixture.worker.mutex(name).acquire());
    expect((await problemsAfter(60))[0]).toEqual(problem('critical', 'z', 'lease'));
    expect((await fixture.read({ view: 'home' })).first.locks.rows).toMatchObject([
      { name: 'z' },
      { name: 'a' },
    ]);
  });

  it('is a problem if it has a waiter but no holder', async () => {
    await fixture.putKeys(['conclave/semaphore/s/limit'], '1');
    await fixture.putKeys(
      ['conclave/semaphore/s/t/1'],
      JSON.stringify({ v: 1, weight: 2, since: fixture.api.store.runtime.wallNow() }),
    );
    expect(await problemsAfter(60)).toEqual([problem('warning', '1 m', 's')]);
  });
});

describe('a wait cycle', () => {
  it('across any kinds of lock is reported once, as a warning after 10 s and as critical after a minute, until it is broken', async () => {
    const { api, worker, viewer } = fixture;
    const hold = await api.mutex('a').acquire();
    await worker.rwLock('b').read.acquire();
    await viewer.semaphore('c', { limit: 1 }).acquire();
    await fixture.wait(
      Promise.all([
        api.rwLock('b').write.acquire(),
        worker.semaphore('c', { limit: 1 }).acquire(),
        viewer.mutex('a').acquire(),
      ]),
    );

    expect(await problemsAfter(9)).toEqual([]);
    expect(await problemsAfter(2)).toEqual([
      problem('warning', 3, '10 s', 'api', 'worker', 'viewer', 'b', 'c'),
    ]);
    const { circles } = await fixture.read({ view: 'line', thing: { ...mails, kind: 'rwLock', name: 'b' } });
    expect(circles.map(({ links }) => links.map(({ thing }) => thing.name))).toEqual([['a', 'b', 'c']]);
    expect((await problemsAfter(50))[0]).toEqual(problem('critical', 3, 'api', 'worker', 'viewer'));
    await hold.release();
    expect(await problemsAfter(1)).not.toContainEqual(problem('critical'));
    expect((await fixture.read({ view: 'home' })).circles).toEqual([]);
  });

  it('is found across the leases of a session, which count as one session', async () => {
    const sessionsBefore = (await fixture.read({ view: 'home' })).summary.namespaces[0]?.sessions ?? 0;
    const ann = await fixture.world.client({ holder: 'ann', keysPerLease: 1 });
    const ben = await fixture.world.client({ holder: 'ben', keysPerLease: 1 });
    await Promise.all([ann.mutex('a').acquire(), ben.mutex('b').acquire()]);
    await fixture.wait(Promise.all([ann.mutex('b').acquire(), ben.mutex('a').acquire()]));

    expect(await problemsAfter(11)).toEqual([problem('warning', 2, 'ann', 'ben')]);
    expect((await fixture.read({ view: 'home' })).summary.namespaces[0]?.sessions).toBe(sessionsBefore + 2);
  });

  it.each([
    ['the namespaces of each process', 'ben', 'shop'],
    ['two clients of one process with the same name', 'ann', 'conclave'],
  ])('is found across %s', async (_, holder, namespace) => {
    const [ann, ben] = [
      await fixture.world.client({ holder: 'ann' }),
      await fixture.world.client({ holder }),
    ];
    const there = (client: Conclave): Conclave =>
      namespace === 'shop' ? client.inNamespace(namespace) : client;
    await Promise.all([ann.mutex('a').acquire(), there(ben).mutex('b').acquire()]);
    await fixture.wait(Promise.all([there(ann).mutex('b').acquire(), ben.mutex('a').acquire()]));
    await fixture.world.advance(61_000);
    expect(await fixture.causes()).toEqual([expect.stringMatching(/^deadlock [ab]$/)]);
  });

  it('is not formed by an election candidate or by two tasks of one process', async () => {
    const { api, worker } = fixture;
    await Promise.all([api.rwLock('a').read.acquire(), worker.election('e').campaign('v')]);
    await fixture.wait(
      Promise.all([
        worker.rwLock('a').write.acquire(),
        api.rwLock('a').write.acquire(),
        api.election('e').campaign('v'),
      ]),
    );
    expect(await problemsAfter(30)).toEqual([]);
  });
});

describe('a queue', () => {
  it('that is paused is a problem once a job is waiting', async () => {
    await fixture.api.queue('mails').pause();
    expect(await problemsAfter(180)).toEqual([]);
    await fixture.api.queue('mails').enqueue(1);
    expect(await problemsAfter(2)).toEqual([problem('critical', 'mails', 'api', '3 m', 1)]);
  });

  it.each([{}, { group: 'g' }])('is critical if it has jobs but no worker: %j', async (options) => {
    await fixture.api.queue('mails').enqueue(1, options);
    expect(await problemsAfter(10)).toEqual([]);
    expect(await problemsAfter(10)).toEqual([problem('critical', 'mails', 1, '20 s')]);
  });

  it('is critical on the first read if a retried job has no worker', async () => {
    await fixture.api.queue('mails').enqueue(1, { attempts: 3 });
    await (await fixture.worker.queue('mails').receive()).retry({ delayMs: 100 });
    await fixture.world.advance(5_000);
    await fixture.worker.close();
    const problems = await problemsAfter(20);
    expect(problems).toEqual([problem('critical', 'mails', 1)]);
    expect(problems.join()).not.toMatch(/\d [ms]\b/); // the age of the job is unknown
  });

  it.each([
    [1, [1]],
    [3, [2, '40 s']],
  ])('with %d jobs is critical if its last worker crashed while running one', async (jobs, parts) => {
    fixture.world.allowKeys('conclave/queue/mails/active/');
    await fixture.api.queue('mails').enqueueAll(times(jobs, (value) => ({ value })));
    await fixture.worker.queue('mails').receive();
    fixture.world.crash(fixture.worker);
    expect(await problemsAfter(40)).toEqual([problem('critical', 'mails', ...parts)]);
    expect(await fixture.queues()).toMatchObject([{ jobs: { running: 1 }, claims: 0 }]);
  });

  it('is not a problem while its worker waits for the rate limit', async () => {
    await fixture.api.queue('mails').enqueueAll(times(5, (value) => ({ value })));
    await fixture.wait(fixture.worker.queue('mails').work(() => {}, { rate: { max: 1, perMs: 60_000 } }));
    expect(await problemsAfter(1)).toEqual([]);
    expect(await problemsAfter(20)).toEqual([]);
    expect(await fixture.queues()).toMatchObject([{ jobs: { ready: 4, running: 0 }, workers: 1 }]);
  });

  it('is a warning if its workers fall behind on delayed jobs, even though each job is first only briefly', async () => {
    const queue = fixture.worker.queue('mails');
    await queue.enqueueAll(times(20, (value) => ({ value, delayMs: 50 })));
    await fixture.wait(queue.work(() => fixture.world.sleep(fixture.worker, 20_000)));
    fixture.watch({ view: 'home' }).ended.catch(() => {});
    expect(await problemsAfter(290)).toEqual([]);
    expect(await problemsAfter(20)).toEqual([problem('warning', 'mails', 4, '5 m')]);

    await queue.enqueueAll(times(2, (value) => ({ value, delayMs: 50 })));
    expect(await problemsAfter(80)).toEqual([]);
    expect(await fixture.queues()).toMatchObject([{ jobs: { ready: 2 } }]);
    await fixture.world.advance(60_000);
  });

  it('is a problem if it has an overdue job, a dead-letter job or a schedule that no process fires', async () => {
    await fixture.api.queue('a').enqueue(1);
    await (await fixture.api.queue('a').receive()).fail('no');
    await fixture.api.queue('b').schedule('s', { everyMs: 3_600_000 }, 1);
    await fixture.api.queue('c').enqueue(1, { delayMs: 1_000 });
    await fixture.api.close();
    expect(await problemsAfter(61)).toEqual([
      problem('critical', 'c', '1 m'),
      problem('warning', 1, 'schedule', 'b'),
      problem('warning', 1, 'job', 'a'),
    ]);
  });

  it('is a warning if it has jobs from a newer version', async () => {
    await fixture.api.queue('mails').enqueue(1, { id: 'j' });
    await fixture.putKeys(['conclave/queue/mails/job/j'], '{"v":99}');
    expect((await fixture.read({ view: 'queue', thing: mails })).queue.problem).toMatchObject({
      severity: 'warning',
      text: expect.stringMatching(mentioning('mails', 'version')) as string,
    });
  });

  it('is a warning if its jobs cannot be counted although etcd is reachable', async () => {
    await fixture.namespaces();
    const txn = vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
    expect(await problemsAfter(6)).toEqual([problem('warning', 'conclave', 'too slow')]);
    txn.mockRestore();
    expect(await problemsAfter(6)).toEqual([]);
  });
});

describe('shards', () => {
  it('are shown with their owners, and are a problem 15 s after the last owner has left', async () => {
    const clients = [fixture.api, fixture.worker];
    for (const client of clients)
      await fixture.wait(
        client
          .group('g')
          .shards(4)
          .run(async (_, { signal }) => {
            if (!signal.aborted) await once(signal, 'abort');
          }),
      );
    expect(await problemsAfter(20)).toEqual([]);
    const { group } = await fixture.read({ view: 'group', thing: { ...mails, kind: 'group', name: 'g' } });
    expect(group).toMatchObject({ shardCount: 4, orphanShards: [] });
    expect(group.members.map(({ shards }) => shards.length)).toEqual([2, 2]);

    await fixture.world.run(Promise.all(clients.map((client) => client.close())));
    expect(await problemsAfter(1)).toEqual([]);
    expect(await problemsAfter(16)).toEqual([problem('critical', 'g', 4)]);
  });

  it('that lack an owner at different times do not accumulate an age', () => {
    const firstSeen = new FirstSeen();
    const group = { namespace: 'conclave', kind: 'group', name: 'g', members: [], memberCount: 0 } as const;
    const ageAt = (seconds: number, ...orphanShards: number[]): number | undefined => {
      firstSeen.startRound(seconds * 1_000);
      return checkShards({ ...group, orphanShards }, firstSeen, seconds * 1_000)?.ageMs;
    };
    const ages = [ageAt(0), ageAt(10, 1), ageAt(60, 7), ageAt(90, 1, 7), ageAt(110, 1), ageAt(120)];
    expect(ages).toEqual([undefined, undefined, undefined, 30_000, 20_000, undefined]);
  });

  it('without an owner on the first read are reported without an age', async () => {
    await fixture.api.group('g').join('v');
    await fixture.putKeys(['conclave/shards/g'], '{"owners":[0,0]}');
    const problems = await fixture.problems();
    expect(problems).toEqual([problem('warning', 2, 'g', '0, 1')]);
    expect(problems.join()).not.toMatch(/\d [ms]\b/);
    expect(await problemsAfter(20)).toEqual([problem('critical', 2, 'g', '0, 1', '20 s')]);
  });
});

it('a closed gate is a problem after a minute, until it is opened', async () => {
  await fixture.api.gate('deploy').close();
  expect(await problemsAfter(59)).toEqual([]);
  expect(await problemsAfter(2)).toEqual([problem('warning', 'deploy', 'api', '1 m')]);
  await fixture.api.gate('deploy').open();
  expect(await problemsAfter(1)).toEqual([]);
});

it('lists at most 50 problems but counts all of them', async () => {
  await fixture.putKeys(times(60, (i) => `conclave/gate/${i}`));
  const { summary } = await fixture.read({ view: 'home' });
  expect([summary.problems.length, summary.problemCount, summary.criticalCount]).toEqual([50, 60, 0]);

  for (let i = 0; i < 55; i++) await fixture.api.queue(`q${i}`).enqueue(i);
  await problemsAfter(60);
  expect((await fixture.read({ view: 'home' })).summary.criticalCount).toBe(55);
});

it('lists incomplete data even if there are 50 more urgent problems', async () => {
  for (let i = 0; i < 55; i++) await fixture.api.queue(`q${i}`).enqueue(i);
  await problemsAfter(60);
  vi.spyOn(fixture.viewer.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
  await problemsAfter(5);
  const { problems } = (await fixture.read({ view: 'home' })).summary;
  expect(problems.map(({ cause }) => cause)).toEqual([...times(49, () => 'no-worker'), 'unreadable']);
});

const member = { name: 'one', address: 'one:2379', isLeader: true };

it.each<[string, string, Partial<StoreView>]>([
  ['defragment', 'critical', { alarms: ['nospace'], members: [member] }],
  ['corrupt', 'critical', { alarms: ['corrupt'] }],
  ['connection refused', 'warning', { members: [{ ...member, error: 'connection refused' }] }],
  ['quota of 16.0 MiB', 'warning', { members: [{ ...member, databaseBytes: 15e6, quotaBytes: 2 ** 24 }] }],
  ['1.8 GiB', 'warning', { members: [{ ...member, databaseBytes: 1.8 * 2 ** 30 }] }],
])('the etcd problem "%s" has the severity %s', (text, severity, state) => {
  const store = { isAnswering: true, asOf: '', endpoints: [], members: [], alarms: [], ...state };
  const problems = checkEtcd(store, 0);
  expect(problems).toMatchObject([{ severity }]);
  expect(JSON.stringify(problems)).toContain(text);
});
