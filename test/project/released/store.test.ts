import { propagation } from '@opentelemetry/api';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Delivery, jobType, prefix, type Queue, toText } from '../../../src/index.js';
import { runCoordinator } from '../../../src/integrations/node-cron/index.js';
import { instrument } from '../../../src/integrations/otel/index.js';
import { type OutboxRow, relayOutbox } from '../../../src/integrations/outbox/index.js';
import { outcome } from '../../lock/observe.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { document } from '../documents.js';
import { OldStore, type RecordedRelease, recordedSince, storedBy } from './stored.js';

it('the fixture of the latest release has every kind of key that keys.md lists', () => {
  const [, release] = recordedSince().at(-1)!;
  const [page = ''] = document('docs/reference/keys.md').text.split('## Parts of keys');
  const rows = [...page.matchAll(/^\| (`.+?`) \|/gm)].map(([, cell = '']) => cell);
  const patterns = rows.flatMap((cell) => {
    const [first = '', ...others] = [...cell.matchAll(/`(.+?)`/g)].map(([, pattern = '']) => pattern);
    const start = /^.*?<name>/.exec(first)?.[0] ?? '';
    return [first, ...others.map((each) => each.replace('...', start))];
  });
  expect(patterns.length).toBeGreaterThan(50);
  // The probe is removed immediately, only 5411ad2 writes the alert, and `<path>/...` is a placeholder for the other
  // kinds. Also list here a kind that is newer than the fixture.
  const unrecorded = [
    'conclave:compaction',
    '<ns>/queue/<name>/flow/kept/<id>',
    '<ns>/queue/<name>/flow/needs/<id>',
    '<ns>/queue/<name>/awaiting/<group>/<ticket>',
    '<ns>/doctor/probe-<pid>',
    '<ns>/queue/<name>/workers/alert',
    '<path>/...',
  ];
  expect(patterns.filter((each) => !isStored(each, release) && !unrecorded.includes(each))).toEqual([]);
});

function isStored(pattern: string, release: RecordedRelease): boolean {
  const start = pattern.replace('<ns>', 'conclave').replace('<path>', '/go/<name>');
  const expression = start.replaceAll('.', '\\.').replace(/<[^>]+>/g, '[^/]+');
  return storedBy(release).keys.some(({ key }) => new RegExp(`^${expression}$`).test(key));
}

describe.each(recordedSince())('while processes of %s still run, the current version', (_, release) => {
  it('sees their holds, and waits for them', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    const seen: string[] = [];
    for await (const { kind, name, holders } of client.list())
      seen.push(`${kind} ${name}: ${holders.map(({ holder }) => holder?.name).join()}`);
    expect(seen).toEqual([
      'mutex a: living',
      'mutex b: living',
      'mutex held: living',
      'mutex indexers/shards/0: living',
      'mutex indexers/shards/1: living',
      'mutex indexers/shards/2: living',
      ...(release.isAtLeast('26dedad') ? ['mutex once/running: living'] : []),
      ...(release.isAtLeast('12a7474') ? ['mutex reserved: '] : []),
      'rwLock catalog: living',
      'semaphore permits: living',
      'election boss: living',
      'election indexers/shards: living',
    ]);

    expect(await client.multiLock(['b', 'c']).tryAcquire()).toBeUndefined();
    expect(await client.rwLock('catalog').write.tryAcquire()).toBeUndefined();
    expect(await client.rwLock('catalog').read.tryAcquire()).toBeDefined();
    expect(await client.semaphore('permits').tryAcquire({ permits: 2 })).toBeUndefined();
    expect(await client.semaphore('permits').tryAcquire({ permits: 1 })).toBeDefined();
    const waiting = client.mutex('held').acquire();
    await world.settle();
    const { holder, waiters } = await client.mutex('held').inspect();
    expect([holder?.holder?.name, waiters.length]).toEqual(['living', 1]);
    await old.endOldProcesses();
    expect((await world.run(waiting)).fencingToken).toBeGreaterThan(holder!.fencingToken);
  });

  it('sees the leader, the members and the shard owners, and takes over from them', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    expect(await client.election('boss').leader()).toMatchObject({ value: 'living' });
    const member = { id: 'web/7', value: '10.0.0.7:8080' };
    expect(await client.group('web').members()).toMatchObject({ members: [member], unreadable: [] });
    const shards = client.group('indexers').shards(3);
    const owners = async (): Promise<unknown[]> =>
      (await shards.inspect()).shards.map(({ owner }) => owner?.holder?.name);
    expect(await owners()).toEqual(['living', 'living', 'living']);

    const leading = client.election('boss').campaign('me');
    const stop = new AbortController();
    const running = shards.run((_, { signal }) => aborted(signal), { signal: stop.signal });
    await old.endOldProcesses();
    await world.advance(30_000);
    expect((await leading).isHeld()).toBe(true);
    expect(await owners()).toEqual(['client-1', 'client-1', 'client-1']);
    stop.abort();
    await world.run(running);
  });

  it('reports the jobs that they run, or that their queue awaits its conversion', async () => {
    await using old = await OldStore.open(release);
    expect(await old.world.run(outcome(old.client.queue('jobs').inspect()))).toMatchObject(
      byFormat<object>(
        { running: [{ id: 'running', progress: { done: 0.5 } }, { id: 'stopping' }] },
        { code: 'UNAVAILABLE', message: expect.stringContaining('"living"') as string },
      ),
    );
  });

  it('joins the barrier rounds in which they wait', async () => {
    await using old = await OldStore.open(release);
    const clients = [old.client, await old.world.client()];
    const parties = { parties: 3 };
    const trips = clients.map((client) => client.cyclicBarrier('waiting', parties).wait());
    const passes = clients.map((client) => client.doubleBarrier('waiting', parties).enter());
    expect((await old.world.run(Promise.all(trips))).map(({ index }) => index)).toEqual([1, 2]);
    expect((await old.world.run(Promise.all(passes))).map(({ index }) => index)).toEqual([1, 2]);
  });
});

describe.each(recordedSince())('when the processes of %s are gone, the current version', (_, release) => {
  it('runs their waiting, interrupted and delayed jobs in order, and fires their schedules', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    const queue = client.queue('jobs');
    await old.endOldProcesses();
    expect(await queue.inspect()).toMatchObject({
      ...{ ready: 2, delayed: 2, grouped: 1, dead: 2 },
      running: [{ id: 'running' }, { id: 'stopping' }],
    });

    const done: unknown[] = [];
    const stop = new AbortController();
    const working = queue.work(({ id, value, attempt }) => void done.push([id, value, attempt]), {
      signal: stop.signal,
    });
    await world.advance(130_000);
    stop.abort();
    await world.run(working);
    // Since eed2243 a running job stores the `maxCrashes` of its worker, which is 1 here.
    const isRetried = !release.isAtLeast('eed2243');
    expect(await queue.get('running')).toMatchObject({ state: isRetried ? 'completed' : 'dead' });
    // In format 2, a group goes to the back when one of its jobs starts, and not when that job finishes.
    const next = isFormat2() && !isRetried ? ['grouped', 'ready'] : ['ready', 'grouped'];
    expect(done).toEqual([
      ['urgent', { to: 'ann', cents: 250 }, 1],
      ...(isRetried ? [['running', 'x', 2]] : []),
      ...next.map((id) => [id, 'x', 1]),
      ['retried', 'x', 2],
      ['each minute@2023-11-14T22:14:20.000Z', 'tick', 1],
      ['nightly@2023-11-14T22:15:00.000Z', 'tock', 1],
      ['delayed', 'x', 1],
      ['each minute@2023-11-14T22:15:20.000Z', 'tick', 1],
    ]);
    expect(await queue.waitFor('stopping')).toEqual({ state: 'cancelled' });
  });

  it('reads the outcomes of finished jobs, and retries dead-letter jobs', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    const queue = client.queue('jobs');
    expect(await queue.waitFor('completed')).toEqual({ state: 'completed', result: { sent: 1 } });
    expect(await queue.enqueue('again', { id: 'completed' })).toEqual({
      id: 'completed',
      created: false,
      reason: 'ended',
    });
    expect(await queue.waitFor('cancelled')).toEqual({ state: 'cancelled' });
    expect(await queue.deadLetters.get('crashed')).toMatchObject({
      reason: 'crashed',
      value: 'x',
      attempts: 1,
    });
    expect(await queue.deadLetters.get('failed')).toMatchObject({
      ...{ reason: 'failed', value: 'to nobody', error: 'Error: no such address' },
    });
    await old.endOldProcesses();
    for (const id of ['urgent', 'ready', 'grouped', 'running']) await queue.cancel(id);
    expect(await queue.deadLetters.retryAll()).toBe(2);
    const ids = [await world.run(queue.receive()), await world.run(queue.receive())].map(({ id }) => id);
    expect(ids).toEqual(['crashed', 'failed']);
  });

  it("keeps a queue paused, recovers a crashed worker's job, and respects maxRunning", async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    const paused = client.queue('paused');
    expect(await world.run(outcome(paused.receive({ timeoutMs: 1_000 })))).toMatchObject({
      code: 'WAIT_TIMEOUT',
    });
    await paused.resume();
    expect(await world.run(paused.receive())).toMatchObject({ id: 'waiting' });
    expect(await world.run(client.queue('orphans').receive())).toMatchObject({ id: 'orphan', attempt: 2 });
    const limited = client.queue('limited', { maxRunning: 1 });
    expect(await world.run(outcome(limited.receive({ timeoutMs: 1_000 })))).toMatchObject({
      code: 'WAIT_TIMEOUT',
    });
    await old.endOldProcesses();
    await world.advance(1_000);
    expect(await world.run(limited.receive())).toMatchObject({ id: 'one', attempt: 2 });
  });

  it('dequeues the items of Go-compatible queues in order', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue({ path: '/go/queue' });
    const prioritized = old.client.queue({ path: '/go/priorities' }, { prioritized: true });
    const received = [queue, queue, prioritized, prioritized].map((each) => each.dequeue());
    const items = await old.world.run(Promise.all(received));
    expect(items.map(toText)).toEqual(['first', 'second', 'sooner', 'later']);
  });

  it("honors a crashed holder's lock delay", async () => {
    await using old = await OldStore.open(release);
    let isHeld = false;
    const waiting = old.client.mutex('delayed', { lockDelayMs: 60_000 }).acquire();
    void waiting.then(() => (isHeld = true));
    await old.world.advance(59_000);
    expect(isHeld).toBe(false);
    await old.world.advance(2_000);
    expect(isHeld).toBe(true);
  });

  it('opens their gates, completes their latches, and starts new rounds of their barriers', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    await old.endOldProcesses();
    await client.gate('while alive').wait({ timeoutMs: 0 });
    for (const gate of [client.gate('maintenance'), client.gate({ path: '/go/gate' })]) {
      expect(await outcome(gate.wait({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      await gate.open();
      await gate.wait({ timeoutMs: 0 });
    }
    const latch = client.latch('ready', { count: 3 });
    expect(await latch.arrive('db/1')).toBe(false);
    expect(await latch.remaining()).toBe(1);
    await latch.arrive('web');
    await latch.wait({ timeoutMs: 0 });

    for (const name of ['met', 'waiting', 'leaving', 'named']) {
      const [one, two] = [client, await world.client()].map((each) => ({
        cyclic: each.cyclicBarrier(name, { parties: 2 }),
        double: each.doubleBarrier(name, { parties: 2 }),
      }));
      const trips = await world.run(Promise.all([one!.cyclic.wait(), two!.cyclic.wait()]));
      expect(trips.map(({ index }) => index)).toEqual([0, 1]);
      const passes = await world.run(Promise.all([one!.double.enter(), two!.double.enter()]));
      await world.run(Promise.all(passes.map((pass) => pass.leave())));
    }
    const { kvs } = await world.store.get(prefix('conclave/'));
    expect(kvs.map(({ key }) => toText(key)).filter((key) => key.includes('barrier'))).toEqual([]);
  });

  it('continues their counters and ids, and reads their configuration', async () => {
    await using old = await OldStore.open(release);
    const { client } = old;
    expect(await client.counter('visits').add(1)).toBe(-4n);
    expect(await client.ids('invoices').next()).toBe(11n);
    const limits = client.config('limits');
    const raw = client.config({ path: '/app/limits' });
    const features = client.settings('features');
    await Promise.all([limits.ready(), raw.ready(), features.ready()]);
    expect([limits.current, raw.current, [...features.current]]).toEqual([
      { rate: 10 },
      [1, 'ü'],
      [['dark mode', true]],
    ]);
    await limits.set({ rate: 20 });
  });

  it('reads every unfinished and dead-letter job of every queue', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const states = new Set<string>();
    for (const { key } of storedBy(release).keys) {
      const [, name, id] = /^conclave\/queue\/([^/]+)\/(?:job|dead)\/([^/]+)$/.exec(key) ?? [];
      if (name === undefined || id === undefined) continue;
      const job = await old.client
        .queue(decodeURIComponent(name))
        .get(decodeURIComponent(id), { details: true });
      expect(job, key).toHaveProperty('enqueuedAt', expect.any(Date));
      states.add(job!.state);
    }
    const held = release.isAtLeast('eed2243') ? ['held'] : [];
    expect([...states].sort()).toEqual(['dead', 'delayed', 'grouped', ...held, 'ready', 'running']);
  });
});

describe.each(recordedSince('eed2243'))('with the features of %s, the current version', (_, release) => {
  it('continues a flow: a job starts when its last dependency completes', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('flow');
    expect(await queue.get('charge')).toEqual({ state: 'completed', result: { receipt: 7 } });
    await old.endOldProcesses();
    expect(await queue.get('ship')).toMatchObject({ state: 'held' });
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['pack', 'ship', 'mail']);
  });

  it('starts a job whose dependency completed while no process maintained the queue', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const queue = old.client.queue('unmaintained');
    expect(await queue.inspect()).toMatchObject({ ready: 0, held: 1 });
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['second']);
  });

  it('applies the stored dependentsIfFailed, and resumes a flow when its dead-letter job is retried', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('failing flow');
    const ran = await drain(old, queue, async (job) => {
      if (job.value === 'fails') await job.fail('no');
      return job.id;
    });
    expect(ran).toEqual(['fail', 'run', 'after run']);
    expect(await queue.get('after fail')).toMatchObject({ state: 'dead' });
    expect(await queue.get('after hold')).toMatchObject({ state: 'held' });
    await queue.deadLetters.retry('hold');
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['hold', 'after hold']);
  });

  it('returns the stored result of a step without repeating it, and keeps the errors of earlier attempts', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const queue = old.client.queue('steps');
    expect(await queue.get('order')).toMatchObject({
      errors: [{ attempt: 1, error: 'Error: out of paper' }],
    });
    const results = await drain(old, queue, async (job) => [
      job.attempt,
      await job.step('charge', () => 'repeated'),
      await job.step('print', () => 'repeated'),
      await job.step('ship', () => 'new'),
    ]);
    expect(results).toEqual([[3, { receipt: 7 }, undefined, 'new']]);
  });

  it('runs the pending next run of a replaced job, and uses the latest value of a waiting job', async () => {
    await using old = await OldStore.open(release);
    expect(await drain(old, old.client.queue('next run'), ({ value }) => value)).toEqual([1, 3]);
    expect(await drain(old, old.client.queue('replaced'), ({ value }) => value)).toEqual([
      'changed',
      'latest',
    ]);
  });

  it('honors the stored options of jobs, and the maxSize of their queue', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('options', { maxSize: 3 });
    await expect(queue.enqueue('x')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    const ran = await drain(old, queue, async ({ id, attempt, signal }) => {
      if (id === 'slow') await aborted(signal);
      return `${id} ${attempt}`;
    });
    expect(ran).toEqual(['slow 1', 'postponed 1']);
    expect(await queue.get('slow')).toMatchObject({ state: 'dead' });
    expect(await queue.get('expiring')).toMatchObject({ state: 'dead', reason: 'expired' });
    expect(await queue.get('cancelled')).toEqual({ state: 'cancelled' });
    expect(await queue.enqueue('x', { id: 'cancelled' })).toMatchObject({ created: true });
  });

  it('keeps the overlap of a schedule, and the set that it belongs to', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('sets');
    await old.endOldProcesses();
    await queue.schedule('yearly', { cron: '0 0 1 1 *', timeZone: 'UTC' }, 'x');
    await old.world.advance(200_000);
    expect(await queue.inspect()).toMatchObject({ ready: 1 });
    await queue.scheduleAll('billing', []);
    expect((await queue.schedules()).map(({ name }) => name)).toEqual(['yearly']);
  });

  it('passes the stored trace context of a job to the propagator', async () => {
    await using old = await OldStore.open(release);
    const carriers: unknown[] = [];
    propagation.setGlobalPropagator({
      fields: () => [],
      inject: () => {},
      extract: (context, carrier) => (carriers.push(carrier), context),
    });
    const instrumentation = instrument();
    onTestFinished(() => {
      instrumentation.disable();
      propagation.disable();
    });
    await (await old.world.run(old.client.queue('traced').receive())).ack();
    expect(carriers).toEqual([{ traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }]);
  });

  it('counts the stored tokens of a rate limiter and of a queue until they expire', async () => {
    await using old = await OldStore.open(release);
    const { client, world } = old;
    await old.endOldProcesses();
    const limiter = client.rateLimiter('api', { max: 5, perMs: 500_000 });
    expect(await world.run(limiter.tryTake({ tokens: 3 }))).toBe(false);
    expect(await world.run(limiter.tryTake({ tokens: 2 }))).toBe(true);

    const started: string[] = [];
    const stop = new AbortController();
    await client.queue('rated').enqueue('x', { id: 'second' });
    const options = { rate: { max: 1, perMs: 500_000 }, signal: stop.signal };
    const working = client.queue('rated').work(({ id }) => void started.push(id), options);
    await world.advance(400_000);
    expect(started).toEqual([]);
    await world.advance(210_000);
    expect(started).toEqual(['second']);
    stop.abort();
    await world.run(working);
  });

  it('removes the rows of an outbox checkpoint without enqueuing them again', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('outbox');
    let rows: OutboxRow[] = [1, '2', 3n, 4].map((id) => ({ id, value: `row ${id}` }));
    const stop = new AbortController();
    const relaying = relayOutbox({
      name: 'shop.outbox',
      queue,
      read: () => rows,
      remove: (ids) => (rows = rows.filter(({ id }) => !ids.includes(id))),
      signal: stop.signal,
    });
    await old.world.advance(5_000);
    stop.abort();
    await old.world.run(relaying);
    expect(rows).toEqual([]);
    expect(await drain(old, queue, ({ value }) => value)).toEqual(['row 1', 'row 2', 'row 3', 'row 4']);
  });

  it('continues the run log of a node-cron task', async () => {
    await using old = await OldStore.open(release);
    const coordinator = runCoordinator(old.client);
    expect(await coordinator.shouldRun('daily report:2023-11-14T02:00:00.000Z')).toBe(false);
    expect(await coordinator.shouldRun('daily report:2023-11-15T02:00:00.000Z')).toBe(true);
    expect(
      (await coordinator.runs('daily report')).map(({ instant, holder }) => [instant, holder.name]),
    ).toEqual([
      ['2023-11-15T02:00:00.000Z', 'client-1'],
      ['2023-11-14T02:00:00.000Z', 'living'],
      ['2023-11-13T02:00:00.000Z', 'dead'],
    ]);
  });
});

describe.each(recordedSince('5411ad2'))('with the features of %s, the current version', (_, release) => {
  it('keeps the order of a strict group whose first job waits for a retry', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('strict', { strictGroupOrder: true });
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['1', '2']);
  });

  it('counts maxWaitMs from the stored start of a debounce', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('debounced');
    await old.world.advance(60_000);
    await queue.enqueue('latest', { id: 'index', replace: true, delayMs: 60_000, maxWaitMs: 90_000 });
    await old.endOldProcesses();
    const delivery = await old.world.run(queue.receive({ timeoutMs: 50_000 }));
    expect(delivery.value).toBe('latest');
  });

  it('honors a changed priority', async () => {
    await using old = await OldStore.open(release);
    expect(await drain(old, old.client.queue('reordered'), ({ id }) => id)).toEqual(['second', 'first']);
  });

  it('reads the code, causes and stack of an error', async () => {
    await using old = await OldStore.open(release);
    const stack = expect.stringContaining('mail.js') as string;
    expect(await old.client.queue('error details').deadLetters.get('failed')).toMatchObject({
      errors: [{ code: 'EMAIL', causes: [{ error: 'Error: no route' }], stack }],
    });
  });

  it('claims a job behind stalled workers and their alert', async () => {
    await using old = await OldStore.open(release);
    if (isFormat2()) await old.endOldProcesses(); // the alert remains
    const queue = old.client.queue('alerted');
    const receiving = queue.receive({ timeoutMs: 5_000 });
    await old.world.settle();
    await queue.enqueue('new');
    expect(await old.world.run(receiving)).toMatchObject({ value: 'new' });
  });

  it('respects and force-releases a hold on a lease extension', async () => {
    await using old = await OldStore.open(release);
    const client = await old.world.client({ namespace: 'extended' });
    expect(await client.mutex('second').tryAcquire()).toBeUndefined();
    await client.forceRelease('mutex', 'second', { reason: 'stuck' });
    expect(await client.mutex('second').tryAcquire()).toBeDefined();
    expect(await client.mutex('first').tryAcquire()).toBeUndefined();
  });

  it.each([
    ['transferring', ['leader', 'passed', 'target']],
    ['transferred', ['target', 'passed']],
  ])('joins an election (%s), and leads once its candidates are gone', async (namespace, order) => {
    await using old = await OldStore.open(release);
    const election = (await old.world.client({ namespace })).election('boss');
    const elected = election.campaign('new');
    await old.world.advance(1_000);
    expect((await election.candidates()).map(({ value }) => value)).toEqual([...order, 'new']);
    await old.endOldProcesses();
    expect((await old.world.run(elected)).isHeld()).toBe(true);
  });
});

describe.each(recordedSince('26dedad'))('with the features of %s, the current version', (_, release) => {
  it('returns the results of once, and takes over from a runner that exits', async () => {
    await using old = await OldStore.open(release);
    const once = (name: string): Promise<unknown> =>
      old.world.run(outcome(old.client.once(name, () => 'new', { timeoutMs: 1_000 })));
    expect([await once('migrated'), await once('rates')]).toEqual([undefined, { eur: 0.92 }]);
    expect(await once('unstorable')).toMatchObject({ name: 'UnstorableResultError' });
    expect(await once('running')).toMatchObject({ code: 'WAIT_TIMEOUT' });
    await old.endOldProcesses();
    expect(await once('running')).toBe('new');
    await old.world.advance(310_000);
    expect(await once('rates')).toBe('new');
  });

  it.each(['cyclicBarrier', 'doubleBarrier'] as const)(
    'replaces the party of a %s that has its id',
    async (kind) => {
      await using old = await OldStore.open(release);
      const barrier = old.client[kind]('named', { parties: 2 });
      const arrive = (id: string): Promise<unknown> =>
        'wait' in barrier ? barrier.wait({ id }) : barrier.enter({ id });
      const restarted = arrive('host/7');
      await old.world.advance(1_000);
      const passed = await old.world.run(Promise.all([restarted, arrive('host/8')]));
      expect(passed).toMatchObject([{ index: 0 }, { index: 1 }]);
    },
  );

  it('applies each pending proposal once', async () => {
    await using old = await OldStore.open(release);
    const [counter, ids] = [old.client.counter('contended'), old.client.ids('contended', { block: 1 })];
    const seen: bigint[][] = [];
    for (let i = 0; i < 3; i++) seen.push(await old.world.run(Promise.all([counter.add(), ids.next()])));
    // The stored numbers are 10 and 4, and the proposals add 5 and 1.
    expect(seen.at(-1)).toEqual([18n, 7n]);
  });

  it('obeys the stored overrides, pauses and recent starts of groups', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const queue = old.client.queue('tenants', { groupRate: { max: 2, perMs: 300_000 } });
    const started = async (): Promise<unknown[]> => (await drain(old, queue, ({ id }) => id)).sort();
    expect(await queue.limits()).toMatchObject({ concurrency: 4, rate: { max: 100, perMs: 1_000 } });
    expect(await queue.limits({ group: 'throttled' })).toMatchObject({ concurrency: 2 });
    expect(await started()).toEqual(['admitted 1', 'admitted 2', 'running 1']);
    await old.world.advance(120_000);
    expect(await started()).toEqual([
      ...['admitted 3', 'default 3', 'running 2', 'running 3', 'throttled 2', 'timed 1', 'timed 2'],
    ]);
    await queue.resume({ group: 'paused' });
    expect(await started()).toEqual(['paused 1', 'paused 2']);
  });

  it('ends a timed pause of a queue on time', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const startedAt = old.world.now();
    await old.world.run(old.client.queue('timed pause').receive(), { limitMs: 310_000 });
    expect(old.world.now() - startedAt).toBeGreaterThanOrEqual(300_000);
  });

  it.each([
    ['crashing', 'twice', 3, 'dead'],
    ['interrupted', 'innocent', 2, 'completed'],
  ])('continues the crash count of a job whose workers were %s', async (name, id, maxCrashes, state) => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const worker = await old.world.client();
    const delivery = await old.world.run(worker.queue(name, { maxCrashes }).receive(), { limitMs: 120_000 });
    expect(delivery.attempt).toBe(maxCrashes);
    old.world.crash(worker);
    const queue = old.client.queue(name, { maxCrashes });
    await drain(old, queue, () => {});
    expect(await queue.get(id)).toMatchObject({ state });
  });

  it('reads the group and the history of finished jobs', async () => {
    await using old = await OldStore.open(release);
    for (const [attempts, state] of ['cancelled', 'completed'].entries()) {
      const job = await old.client.queue('outcomes').get(state, { details: true });
      expect(job).toMatchObject({ state, attempts, group: 'ann', enqueuedAt: expect.any(Date) as unknown });
    }
  });

  it('expires an outcome by its stored age, although an etcd election restarts its lease', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('outcomes', { keepMs: 7_200_000 });
    await old.endOldProcesses();
    await old.world.advance(400_000); // of the 600 s of every loaded lease
    void outcome(queue.receive({ timeoutMs: 400_000 }));
    await old.world.advance(1_000);
    old.world.leaderChange();
    expect(await queue.get('cancelled')).toBeDefined();
    await old.world.advance(400_000);
    expect(await queue.get('cancelled')).toBeUndefined();
  });

  it('keeps the order of jobs with the same due time', async () => {
    await using old = await OldStore.open(release);
    expect(await drain(old, old.client.queue('same time'), ({ id }) => id)).toEqual(['c', 'a', 'b']);
  });

  it('gets a permit after the waiters that name their rule', async () => {
    await using old = await OldStore.open(release);
    const semaphore = (await old.world.client({ namespace: 'waiting' })).semaphore('full', { limit: 1 });
    const waiting = semaphore.acquire({ timeoutMs: 1_000 });
    await old.world.settle();
    expect((await semaphore.inspect()).waiters).toHaveLength(2);
    await old.endOldProcesses();
    expect((await old.world.run(waiting)).isHeld()).toBe(true);
  });

  it('counts discounted tokens only for their own period', async () => {
    await using old = await OldStore.open(release);
    const tryTake = (perMs: number): Promise<boolean> =>
      old.world.run(old.client.rateLimiter('changed', { max: 1, perMs }).tryTake());
    expect([await tryTake(500_000), await tryTake(1_000)]).toEqual([false, true]);
  });
});

describe.each(recordedSince('6248ebd'))('with the features of %s, the current version', (_, release) => {
  it('lets a dead letter expire, and then dead-letters its dependent', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('expiring');
    expect(await drain(old, queue, ({ id }) => id)).toEqual([]);
    expect(await queue.inspect()).toMatchObject({ dead: 1, held: 1 });
    await old.expireLeases();
    expect(await drain(old, queue, ({ id }) => id)).toEqual([]);
    expect([await queue.get('dependency'), await queue.get('dependent')]).toMatchObject([
      undefined,
      { state: 'dead' },
    ]);
  });

  it.each([
    [0, undefined],
    [3_660_000, 'dead'],
  ])('continues the hour of grace of a job of an unknown type after %i ms', async (laterMs, state) => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    old.world.jumpWall(old.client, laterMs);
    const queue = old.client.queue('unknown type', { types: { mail: jobType() } });
    await old.world.run(outcome(queue.receive({ timeoutMs: 200 })));
    expect((await queue.deadLetters.get('resize')) && 'dead').toBe(state);
  });

  it('waits for the turn of a stalled call, and then deletes it', async () => {
    await using old = await OldStore.open(release);
    const startedAt = old.world.now();
    expect(await old.world.run(old.client.queue('contended').cancel('doc'))).toBe('waiting');
    expect(old.world.now() - startedAt).toBeGreaterThanOrEqual(1_000);
    expect((await old.world.store.get(prefix('conclave/queue/contended/turn/'))).count).toBe(0);
  });
});

describe.each(recordedSince('12a7474'))('with the features of %s, the current version', (_, release) => {
  it('extends and ends a reservation that has outlived its process', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const mutex = old.client.mutex('reserved');
    const { key, fencingToken, owner } = (await mutex.inspect()).holder!;
    expect(owner).toBe('run/7');
    expect(await mutex.tryAcquire()).toBeUndefined();
    expect(await mutex.tryReserve({ owner: 'other', ttlMs: 60_000 })).toBeUndefined();
    expect(await mutex.tryReserve({ owner: 'run/7', ttlMs: 60_000, fencingToken })).toEqual({
      key,
      fencingToken,
    });
    expect(await mutex.unreserve('run/7')).toBe(true);
    expect((await mutex.tryAcquire())?.fencingToken).toBeGreaterThan(fencingToken);
  });

  it('acquires a reserved lock when the reservation expires', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const startedAt = old.world.now();
    await old.world.run(old.client.mutex('reserved').acquire(), { limitMs: 610_000 });
    expect(old.world.now() - startedAt).toBeGreaterThanOrEqual(600_000);
  });

  it('resumes a flow whose dependency completed after its dependent was dead-lettered', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('dead dependent', { keepMs: 1_000, keepDeadMs: 3_600_000 });
    expect(await drain(old, queue, ({ id }) => id)).toEqual([]);
    expect(await queue.get('charge')).toBeUndefined();
    expect(await old.world.run(queue.deadLetters.retryAll())).toBe(2);
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['pack', 'ship']);
  });

  it('keeps a pinned floor in place while it runs the jobs of that group', async () => {
    assertsFormat1('pins');
    await using old = await OldStore.open(release);
    const queue = old.client.queue('pinned');
    const floor = async (): Promise<string> =>
      toText((await old.world.store.get('conclave/queue/pinned/floor/group/ann/0')).kvs[0]!.value);
    const runJobs = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) {
        await old.world.run(queue.enqueue(i, { group: 'ann' }));
        await (await old.world.run(queue.receive())).ack();
      }
    };
    const pinned = await floor();
    await runJobs();
    expect(await floor()).toBe(pinned);
    const [pin] = (await old.world.store.get(prefix('conclave/queue/pinned/pin/'))).kvs;
    await old.world.store.lease.revoke(pin!.lease);
    await runJobs();
    expect(await floor()).not.toBe(pinned);
  });

  it('fires a cron step that starts at a value, and keeps its timing when it is declared again', async () => {
    await using old = await OldStore.open(release);
    await old.endOldProcesses();
    const queue = old.client.queue('stepped');
    const read = async (): Promise<object> => {
      const [schedule] = (await old.world.store.get('conclave/queue/stepped/schedule/s')).kvs;
      return JSON.parse(Buffer.from(schedule!.value).toString()) as object;
    };
    const stored = await read();
    await queue.schedule('s', { cron: '0/5 * * * *', timeZone: 'UTC' }, 'x');
    expect(await read()).toMatchObject(stored);
    expect(await read()).toMatchObject({ job: { unset: ['attempts', 'backoff'] } });
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['s@2023-11-14T22:15:00.000Z']);
  });
});

describe.each(recordedSince('6043595'))('with the features of %s, the current version', (_, release) => {
  it('lists the recent jobs, and trims their records for its own', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('recent', { keepRecent: 1 });
    const finishedAt = expect.any(Date) as unknown;
    expect((await queue.recent()).jobs).toMatchObject([
      { id: 'dead 3', state: 'dead', value: 3, reason: 'failed', error: 'no', attempts: 1, finishedAt },
      { id: 'completed 3', state: 'completed', value: 3, result: { sent: 3 }, attempts: 1, finishedAt },
      { id: 'cancelled 3', state: 'cancelled', value: 3, attempts: 0, finishedAt },
    ]);
    expect((await old.client.queue('recent large').recent()).jobs).toMatchObject([
      { id: 'large', group: 'ann', isValueOmitted: true, isResultOmitted: true },
    ]);
    await queue.enqueue(4, { id: 'completed 4' });
    await drain(old, queue, () => {});
    expect((await queue.recent()).jobs.map(({ id }) => id)).toEqual(['completed 4', 'dead 3', 'cancelled 3']);
  });

  it('waits for the turn of a stalled scheduleAll, and then deletes it', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('deploying');
    const startedAt = old.world.now();
    await old.world.run(queue.scheduleAll('set', [{ name: 'new', when: { everyMs: 60_000 }, value: 'x' }]));
    expect(old.world.now() - startedAt).toBeGreaterThanOrEqual(2_000);
    expect((await queue.schedules()).map(({ name }) => name)).toEqual(['new']);
    await old.world.settle();
    expect((await old.world.store.get(prefix('conclave/queue/deploying/schedule-turn/'))).count).toBe(0);
  });

  it('reads when a reservation and a hold with maxHoldMs end', async () => {
    await using old = await OldStore.open(release);
    const reserved = (await old.client.mutex('reserved').inspect()).holder!;
    expect(Date.parse(reserved.reservedUntil!) - Date.parse(reserved.since!)).toBe(600_000);
    const client = await old.world.client({ namespace: 'bounded' });
    const bounded = (await client.mutex('export').inspect()).holder!;
    expect(Date.parse(bounded.maxHoldUntil!) - Date.parse(bounded.heldSince!)).toBe(1_800_000);
  });

  it('runs the jobs behind one that has recorded the floor of its group', async () => {
    await using old = await OldStore.open(release);
    const queue = old.client.queue('idle group');
    await queue.enqueue('x', { id: 'fourth', group: 'ann' });
    expect(await drain(old, queue, ({ id }) => id)).toEqual(['third', 'fourth']);
  });
});

/**
 * Expires the old processes' sessions, runs a worker for two minutes, and returns the handler's results in
 * order.
 */
async function drain(old: OldStore, queue: Queue, handler: (job: Delivery) => unknown): Promise<unknown[]> {
  await old.endOldProcesses();
  const results: unknown[] = [];
  const stop = new AbortController();
  const working = queue.work(async (job) => void results.push(await handler(job)), { signal: stop.signal });
  await old.world.advance(120_000);
  stop.abort();
  await old.world.run(working);
  return results;
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
}
