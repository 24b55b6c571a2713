import { context, propagation, SpanKind } from '@opentelemetry/api';
import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import { type Delivery, FailJob, type Queue, toText } from '../../../src/index.js';
import { contextOf } from '../../../src/integrations/otel/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';
import { deleteClaim } from '../../queue/stored.js';
import { inSpan, Observed } from './observed.js';

class Bounced extends Error {}

it("each job continues its producer's trace, not its worker's", async () => {
  await using seen = await Observed.open();
  const senders = ['a', 'b', 'c'];
  await Promise.all(senders.map((id) => inSpan(id, () => seen.queue.enqueue(1, { id }))));
  await inSpan('worker', () =>
    seen.work(({ id }) => inSpan(id), seen.client.queue('mails', { maxRunning: 2 })),
  );
  expect(seen.traces()).toEqual([
    ...senders.map((id) => `${id}(enqueue mails(process mails(${id}, ack mails)))`),
    'worker',
  ]);
});

it('each job of a batch has its own span and is counted, and the handler runs in none of the spans', async () => {
  await using seen = await Observed.open();
  for (const id of ['a', 'b']) await inSpan(id, () => seen.queue.enqueue(1, { id }));
  const stop = new AbortController();
  const handler = async ([first]: readonly Delivery[]): Promise<void> => {
    await inSpan('batch');
    await first!.ack();
    throw new Bounced();
  };
  await seen.world.run(seen.queue.workBatches(handler, { signal: stop.signal, onError: () => stop.abort() }));
  expect(seen.traces()).toEqual([
    'a(enqueue mails(process mails(ack mails)))',
    'b(enqueue mails(process mails!Bounced(retry mails)))',
    'batch',
  ]);
  expect(await seen.points('messaging.client.consumed.messages')).toMatchObject([{ count: 1 }, { count: 1 }]);
});

it.each([
  ['enqueue', 'send', SpanKind.PRODUCER],
  ['process', 'process', SpanKind.CONSUMER],
  ['ack', 'settle', SpanKind.CLIENT],
])('the %s span follows the messaging semantic conventions', async (name, type, kind) => {
  await using seen = await Observed.open();
  await seen.queue.enqueueFlow([{ id: 'x', value: 'secret' }]);
  await seen.work(() => 'secret');
  const [span] = seen.spans(`${name} mails`);
  expect(span?.kind).toBe(kind);
  expect(span?.attributes).toEqual({
    'messaging.system': 'conclave',
    'messaging.operation.name': name,
    'messaging.operation.type': type,
    'messaging.destination.name': 'mails',
    'messaging.message.id': 'x',
    'conclave.namespace': 'conclave',
    ...(name === 'process' && { 'conclave.job.attempt': 1 }),
  });
});

it.each<[string, (job: Delivery, seen: Observed) => unknown]>([
  ['!Bounced(retry mails)', (job) => job.step('s', () => 1).then(() => Promise.reject(new Bounced()))],
  ['!_OTHER(retry mails)', (job) => job.retry()],
  ['!WaitTimeoutError(retry mails)', (_, { world, client }) => world.sleep(client, 3_000)],
  ['!FailJob(fail mails)', () => Promise.reject(new FailJob('no'))],
  [
    '!HoldLostError',
    (_, { world, client }) => world.expireSession(client).then(() => world.sleep(client, 100)),
  ],
  ['!HoldLostError(ack mails!HoldLostError)', (job, { world }) => deleteClaim(world, job)],
  ['(postpone mails)', (job) => job.postpone({ delayMs: 100 })],
  ['(release mails)', (job) => job.release()],
])('after process%s, the next delivery starts a trace that links to the producer', async (end, first) => {
  await using seen = await Observed.open();
  await seen.queue.enqueue(1, { timeoutMs: 2_000 });
  let deliveries = 0;
  await seen.work((job) => (deliveries++ === 0 ? first(job, seen) : undefined));
  await seen.queue.deadLetters.retryAll();
  await seen.work(() => {});
  expect(seen.traces()).toEqual([`enqueue mails(process mails${end})`, 'process mails(ack mails)']);
  const { traceId, spanId } = seen.spans('enqueue mails')[0]!.spanContext();
  for (const { links } of seen.spans('process mails'))
    expect(links).toMatchObject([{ context: { traceId, spanId } }]);
});

it('a canceled job is not recorded as a failure', async () => {
  await using seen = await Observed.open();
  await seen.queue.enqueue(1);
  await seen.work(({ id, signal }) =>
    seen.queue.cancel(id).then(() => seen.world.sleep(seen.client, 5_000, { signal })),
  );
  expect(seen.traces()).toEqual(['enqueue mails(process mails(cancel mails))']);
});

it('a value that the schema rejects is recorded as a failed attempt', async () => {
  await using seen = await Observed.open();
  await seen.queue.enqueue(1, { attempts: 1 });
  await seen.work(() => {}, seen.client.queue('mails', { schema: z.string() }));
  expect(seen.traces()).toEqual(['enqueue mails(process mails!InvalidValueError)']);
});

it('the trace continues through receive and next jobs, and records a next job that was not enqueued', async () => {
  await using seen = await Observed.open();
  const bills = seen.client.queue('bills');
  await seen.queue.enqueue(1);
  const mail = await seen.queue.receive();
  await context.with(contextOf(mail), () => mail.ack(1, { next: bills.nextJob(2) }));
  const bill = await bills.receive();
  await bill.release();
  await expect(bill.ack(1, { next: bills.nextJob(3) })).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(seen.traces()).toEqual([
    'enqueue mails(process mails(ack mails, enqueue bills(process bills(release bills))))',
    'receive mails',
    'receive bills',
    'enqueue bills!ConflictError',
  ]);
});

it("a receive span is a child of its caller, links to the job's producer, and fails only on an error", async () => {
  await using seen = await Observed.open();
  await seen.queue.enqueue(1, { id: 'x' });
  await inSpan('poll', async () => {
    await (await seen.queue.receive()).ack();
    await expect(seen.world.run(seen.queue.receive({ timeoutMs: 100 }))).rejects.toThrow();
    await expect(seen.queue.receive({ signal: AbortSignal.abort(new Bounced()) })).rejects.toThrow();
  });
  expect(seen.traces()).toContain('poll(receive mails, receive mails, receive mails!Bounced)');
  const { traceId, spanId } = seen.spans('enqueue mails')[0]!.spanContext();
  expect(seen.spans('receive mails')).toMatchObject([
    {
      kind: SpanKind.CLIENT,
      attributes: { 'messaging.operation.type': 'receive', 'messaging.message.id': 'x' },
      links: [{ context: { traceId, spanId } }],
    },
    { links: [] },
    { links: [] },
  ]);
  expect(await seen.points('messaging.client.consumed.messages')).toMatchObject([{ count: 1 }]);
});

it.each<[string, (job: Delivery, queue: Queue, value: number) => Promise<unknown>]>([
  ['with its acknowledgment', (job, queue, value) => job.ack(undefined, { next: queue.nextJob(value) })],
  ['in its handler', (_, queue, value) => queue.enqueue(value)],
])('if each job enqueues the next %s, a linked trace starts after every ten jobs', async (_, enqueueNext) => {
  await using seen = await Observed.open();
  await seen.queue.enqueue(1);
  await seen.work((job) => job.value === 25 || enqueueNext(job, seen.queue, Number(job.value) + 1));
  const jobsPerTrace = seen.traces().map((trace) => trace.split('process').length - 1);
  expect(jobsPerTrace).toEqual([10, 10, 5]);
  for (const { links } of seen.spans('process mails')) expect(links).toHaveLength(1);
});

it.each([
  ['https://etcd-0.etcd:2379', { 'server.address': 'etcd-0.etcd', 'server.port': 2379 }],
  ['http://[fd00::1]:80', { 'server.address': 'fd00::1', 'server.port': 80 }],
  ['unix:///run/etcd.sock', { 'server.address': '/run/etcd.sock' }],
  ['memory:a:1', {}],
])('the spans of a queue at %s have the attributes %j', async (endpoint, expected) => {
  await using seen = await Observed.open();
  vi.spyOn(seen.client.store, 'endpoint', 'get').mockReturnValue(endpoint);
  await seen.queue.enqueue(1);
  await (await seen.queue.receive()).ack();
  const servers = seen
    .spans()
    .map(({ attributes }) => Object.entries(attributes).filter(([key]) => key.startsWith('server.')));
  expect(servers).toEqual(Array.from({ length: 4 }, () => Object.entries(expected)));
});

it('a job continues the trace that replaced it, not a trace that changed it or enqueued a duplicate', async () => {
  await using seen = await Observed.open();
  for (const replace of [false, true, false]) await seen.queue.enqueue(1, { id: 'x', replace });
  await seen.queue.change('x', { value: 2 });
  await seen.work(() => {});
  expect(seen.traces()).toEqual([
    'enqueue mails',
    'enqueue mails(process mails(ack mails))',
    'enqueue mails',
  ]);
});

it.each([
  [800, 800],
  [1_000, undefined],
])('with %i bytes of baggage, each attempt receives %s and the trace continues', async (sent, got) => {
  await using seen = await Observed.open();
  const baggage = propagation.createBaggage({ tenant: { value: 'x'.repeat(sent) } });
  await context.with(propagation.setBaggage(context.active(), baggage), () =>
    seen.queue.enqueue(1, { attempts: 2 }),
  );
  const lengths: unknown[] = [];
  await seen.work(() => {
    lengths.push(propagation.getActiveBaggage()?.getEntry('tenant')?.value.length);
    throw new Bounced();
  });
  expect(lengths).toEqual([got, got]);
  expect(seen.traces()[0]).toContain('enqueue mails(process');
});

it.each([undefined, null, 'text', { traceparent: 7, baggage: {} }, { traceparent: 'nonsense' }])(
  'a job whose stored context is %j starts a new trace',
  async (trace) => {
    await using seen = await Observed.open();
    await seen.queue.enqueue(1, { id: 'x' });
    const { store } = seen.world;
    const { key, value } = (await store.get('conclave/queue/mails/job/x')).kvs[0]!;
    await store.put(key, JSON.stringify({ ...(JSON.parse(toText(value)) as object), trace }));
    await inSpan('worker', () => seen.work(() => {}));
    expect(seen.traces()).toEqual(['enqueue mails', 'process mails(ack mails)', 'worker']);
  },
);

it('outbox rows are counted as sent, and each job starts its own trace', async () => {
  await using seen = await Observed.open();
  let rows = [1, 2].map((id) => ({ id, value: id }));
  const stop = new AbortController();
  const relaying = relayOutbox({
    name: 'outbox',
    queue: seen.queue,
    read: () => Promise.resolve(rows),
    remove: () => Promise.resolve(void (rows = [])),
    signal: stop.signal,
  });
  await seen.work(() => {});
  stop.abort();
  await seen.world.run(relaying);
  expect(await seen.points('messaging.client.sent.messages')).toMatchObject([{ count: 2 }]);
  expect(seen.spans('enqueue mails')).toHaveLength(1);
  expect(seen.traces().filter((trace) => trace === 'process mails(ack mails)')).toHaveLength(2);
});
