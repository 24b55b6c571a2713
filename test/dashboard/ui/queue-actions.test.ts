import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { JobView, QueueRequest } from '../../../src/dashboard/overview/views.js';
import { createUi, type Ui } from '../../../src/dashboard/ui/index.js';
import type { Conclave, Queue } from '../../../src/index.js';
import { fixtureForEach, mails } from '../overview/fixture.js';

// Each test reads a view, lets something happen, and then sends the action that the page would send for that view.

const fixture = fixtureForEach();
let ui: Ui;
let operator: Conclave;
let queue: Queue;

beforeEach(async () => {
  operator = await fixture.world.client({ name: 'operator' });
  ui = createUi(operator, { allowChanges: true });
  queue = fixture.api.queue('mails');
});
afterEach(() => fixture.world.run(ui.close()));

const run = <T>(work: Promise<T>): Promise<T> => fixture.world.run(work);

async function send(action: object): Promise<string> {
  const init = {
    method: 'POST',
    headers: { 'x-conclave': '1' },
    body: JSON.stringify({ thing: mails, ...action }),
  };
  const response = await ui.fetch(new Request('http://localhost/do', init));
  const { text, error } = (await response.json()) as { text?: string; error?: string };
  return `${response.status} ${text ?? error}`;
}

async function queuePage(request: Partial<QueueRequest> = {}) {
  await fixture.world.advance(6_000);
  return fixture.read({ ...request, view: 'queue', thing: mails });
}

/** Returns the only row in a state, after checking that a search shows the same version. */
async function shownJob(state: Exclude<JobView['state'], 'cancelled'>): Promise<JobView> {
  const [job] = (await queuePage({ state })).jobs.rows;
  await queuePage({ state, search: 'a' });
  expect((await queuePage({ state, search: 'a' })).jobs.rows.map(({ version }) => version)).toEqual([
    job!.version,
  ]);
  return job!;
}

const enqueue = (options = {}): Promise<unknown> => queue.enqueue(1, { id: 'a', ...options });
const fail = async (): Promise<void> => (await queue.receive()).fail('broken');
const later = { delayMs: 3_600_000 };

async function startJob(): Promise<void> {
  await enqueue();
  await queue.receive();
}

interface Case {
  readonly name: string;
  readonly setUp: () => Promise<unknown>;
  /** Returns the action that the page offers. */
  readonly show: () => Promise<object>;
  readonly meanwhile: () => Promise<unknown>;
  readonly done: string;
  readonly rejected: string;
}

const onJob = (verb: string, state: Parameters<typeof shownJob>[0]) => async () => {
  const { id, version } = await shownJob(state);
  return { do: verb, id, version };
};
const onPause = (verb: string, group?: string) => async () => {
  const view = await queuePage(group === undefined ? {} : { group });
  return { do: verb, group, version: (view.jobGroup ?? view.queue).pauseVersion };
};
const onSchedule = async (): Promise<object> => {
  const { name, version } = (await queuePage()).schedules[0]!;
  return { do: 'cancel', scope: 'schedule', id: name, version };
};

const cases: readonly Case[] = [
  ...['retry', 'drop'].map((verb) => ({
    name: `${verb} of a dead letter that died again`,
    setUp: () => enqueue().then(fail),
    show: onJob(verb, 'dead'),
    meanwhile: () => queue.deadLetters.retry('a').then(fail),
    done: verb === 'retry' ? 'Moved job a back' : 'Dropped job a',
    rejected: 'The job was dead-lettered again',
  })),
  ...['cancel', 'run'].flatMap((verb) =>
    Object.entries({
      'whose id was reused': () => queue.cancel('a').then(() => enqueue(later)),
      'that was replaced': () => queue.enqueue(2, { id: 'a', replace: true }),
      'that was postponed': () => queue.change('a', { delayMs: 7_200_000 }),
    }).map(([name, meanwhile]) => ({
      name: `${verb} of a job ${name}`,
      setUp: () => enqueue(later),
      show: onJob(verb, 'delayed'),
      meanwhile,
      done: verb === 'run' ? 'Removed the delay of job a' : 'Canceled job a',
      rejected: 'The job (changed|became ready)',
    })),
  ),
  {
    name: 'cancel of a job that started',
    setUp: enqueue,
    show: onJob('cancel', 'ready'),
    meanwhile: () => queue.receive(),
    done: 'Canceled job a',
    rejected: 'The job became running',
  },
  {
    name: 'cancel of a running job that got a next run',
    setUp: startJob,
    show: onJob('cancel', 'running'),
    meanwhile: () => enqueue({ replace: true }),
    done: 'Requested the cancellation of running job a in queue mails. It may still complete',
    rejected: 'The job changed',
  },
  {
    name: 'cancel of a next run that was replaced',
    setUp: () => startJob().then(() => enqueue({ replace: true })),
    show: onJob('cancel', 'held'),
    meanwhile: () => queue.enqueue(2, { id: 'a', replace: true }),
    done: 'Canceled only the next run of job a',
    rejected: 'The next run was replaced',
  },
  ...[undefined, 'acme'].flatMap((group) => {
    const scope = group === undefined ? {} : { group };
    return [
      {
        name: `pause of a ${group ? 'group' : 'queue'} that got a timed pause`,
        setUp: () => enqueue(scope),
        show: onPause('pause', group),
        meanwhile: () => queue.pause({ ...scope, forMs: 60_000 }),
        done: 'Paused [a-z ]+\\.$',
        rejected: 'A new pause was set by api',
      },
      {
        name: `resume of a ${group ? 'group' : 'queue'} whose timed pause was replaced`,
        setUp: () => enqueue(scope).then(() => queue.pause({ ...scope, forMs: 600_000 })),
        show: onPause('resume', group),
        meanwhile: () => queue.pause(scope),
        done: 'Resumed [a-z ]+\\.$',
        rejected: 'A new pause was set by api',
      },
    ];
  }),
  ...Object.entries({
    'got another value': () => queue.schedule('s', '0 3 1 6 *', 2),
    'was created again': () => queue.unschedule('s').then(() => queue.schedule('s', '0 3 1 6 *', 1)),
  }).map(([name, meanwhile]) => ({
    name: `deletion of a schedule that ${name}`,
    setUp: () => queue.schedule('s', '0 3 1 6 *', 1),
    show: onSchedule,
    meanwhile,
    done: 'Deleted schedule s',
    rejected: 'The schedule was replaced',
  })),
];

/** Returns everything that an action could change. */
async function snapshot(): Promise<unknown> {
  const limits = [queue.limits(), queue.groupLimits()];
  return Promise.all([queue.get('a'), ...limits, queue.schedules()]);
}

describe.for(cases)('the $name', ({ setUp, show, meanwhile, done, rejected }) => {
  it('applies to what was shown', async () => {
    await run(setUp());
    expect(await run(send(await show()))).toMatch(new RegExp(`^200 ${done}`));
  });

  it('is rejected by its transaction, even if the change comes after its read', async () => {
    await run(setUp());
    const action = await show();
    const { world } = fixture;
    const probe = world.onProbe('once.send', () => world.pause(operator), { client: operator });
    const sending = send(action);
    await world.advance(100);
    expect(probe.hasFired).toBe(true);
    probe.cancel();
    await run(meanwhile());
    const before = await run(snapshot());
    world.resume(operator);
    expect(await run(sending)).toMatch(new RegExp(`^409 ${rejected} in the meantime. Nothing was changed`));
    expect(await run(snapshot())).toEqual(before);
  });
});

it('cancels a next run without its running job, and a running job with its next run', async () => {
  await run(enqueue());
  const delivery = await run(queue.receive());
  await run(enqueue({ replace: true }));
  const { isNextRun, version } = await shownJob('held');
  expect(isNextRun).toBe(true);
  await run(send({ do: 'cancel', id: 'a', version }));
  expect((await queuePage({ state: 'held' })).jobs.rows).toEqual([]);
  expect(delivery.signal.aborted).toBe(false);

  await run(enqueue({ replace: true }));
  await run(send(await onJob('cancel', 'running')()));
  expect((await queuePage({ state: 'held' })).jobs.rows).toEqual([]);
  expect(delivery.signal.aborted).toBe(true);
});

it('retries the current run and starts its dependents once its next run is canceled', async () => {
  await run(
    queue.enqueueFlow([
      { id: 'a', value: 1 },
      { id: 'b', value: 1, after: ['a'] },
    ]),
  );
  const delivery = await run(queue.receive());
  await run(queue.enqueue(2, { id: 'a', replace: true }));
  const { version } = (await queuePage({ state: 'held' })).jobs.rows.find(({ isNextRun }) => isNextRun)!;
  await run(send({ do: 'cancel', id: 'a', version }));
  await run(delivery.retry());
  const second = await run(queue.receive());
  expect(second).toMatchObject({ id: 'a', value: 1 });
  await run(second.ack());
  expect((await run(queue.receive())).id).toBe('b');
});

it("has the same version on a job's page as in its list, which a step does not change", async () => {
  const onPage = async (): Promise<unknown> => {
    await fixture.world.advance(2_000);
    return (await fixture.read({ view: 'job', thing: mails, id: 'a' })).job?.version;
  };
  await run(enqueue());
  expect((await shownJob('ready')).version).toBe(await onPage());
  const delivery = await run(queue.receive());
  const { version } = await shownJob('running');
  await run(delivery.step('first', () => 1));
  expect(await onPage()).toBe(version);
  await run(delivery.fail('broken'));
  expect((await shownJob('dead')).version).toBe(await onPage());
  expect((await queuePage({ state: 'dead', order: 'newest' })).jobs.rows[0]?.version).toBe(await onPage());
});

it('deletes a schedule that has fired since it was shown', async () => {
  await run(queue.schedule('s', { everyMs: 1_000 }));
  const action = await onSchedule();
  await fixture.world.advance(3_000);
  expect(await run(send(action))).toMatch(/^200 Deleted/);
});

it('replaces a timed pause that was shown', async () => {
  await run(queue.pause({ forMs: 600_000 }));
  expect(await run(send(await onPause('pause')()))).toMatch(/^200/);
  expect((await run(queue.limits())).paused).toMatchObject({ until: undefined });
});

it('says if the queue of a resumed group is still paused', async () => {
  await run(queue.pause({ group: 'acme' }));
  await run(queue.pause());
  expect(await run(send(await onPause('resume', 'acme')()))).toContain('The whole queue is still paused');
});

it.for([
  { do: 'cancel', id: 'a', version: 7 },
  { do: 'pause', version: '' },
  { do: 'drop', id: '*', scope: 'all', version: '1' },
])('rejects the version in %j', async (action) => {
  expect(await run(send(action))).toMatch(/^400 .*version/);
});
