import { describe, expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import {
  type Conclave,
  type Delivery,
  InvalidValueError,
  type JobEnd,
  type JobHandlers,
  type JobOutput,
  jobType,
  type Queue,
  type TypedQueue,
} from '../../src/index.js';
import { relayOutbox } from '../../src/integrations/outbox/index.js';
import { World } from '../../src/testing/index.js';

// The assertions about types are checked by the compiler, in `npm run check`.

const image = z.object({ width: z.string().transform(Number) });
const types = {
  mail: jobType<{ to: string }, string>(),
  resize: jobType<typeof image, number>(image),
  // oxlint-disable-next-line typescript/no-invalid-void-type -- it is a type argument
  sweep: jobType<object, void>(),
};
const handlers: JobHandlers<typeof types> = {
  mail: ({ value }) => `sent to ${value.to}`,
  resize: async ({ value }) => value.width * 2,
  sweep: () => {},
};
const backoff = { minMs: 1_000, maxMs: 1_000 };

async function open() {
  const world = await World.open();
  const conclave = await world.client();
  const jobs = conclave.queue('jobs', { types, backoff });
  return { world, conclave, jobs, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
}

describe('a queue with job types', () => {
  it('runs each job with the handler of its type', async () => {
    await using setup = await open();
    const { world, jobs } = setup;
    void jobs.work(handlers);
    const mail = await world.run(jobs.enqueue({ type: 'mail', to: 'ann' }));
    const resize = await world.run(jobs.enqueue({ type: 'resize', width: '20' }));
    const sweep = await world.run(jobs.enqueue({ type: 'sweep' }, { id: 'sweep' }));

    const sent = await world.run(jobs.waitFor(mail.id));
    const resized = await world.run(jobs.waitFor(resize.id));
    expectTypeOf(sent).toEqualTypeOf<JobEnd<string>>();
    expectTypeOf(resized).toEqualTypeOf<JobEnd<number>>();
    expect(sent).toEqual({ state: 'completed', result: 'sent to ann' });
    expect(resized).toEqual({ state: 'completed', result: 40 });
    expect(await world.run(jobs.waitFor(sweep.id))).toEqual({ state: 'completed', result: undefined });
  });

  it('shares its jobs with a queue that declares no types', async () => {
    await using setup = await open();
    const { world, conclave, jobs } = setup;
    const plain = conclave.queue('jobs');
    await world.run(jobs.enqueue({ type: 'resize', width: '20' }));
    await world.run(plain.enqueue({ type: 'resize', width: '30' }));

    const first = await world.run(plain.receive());
    const second = await world.run(jobs.receive());
    expect(first.value).toEqual({ type: 'resize', width: '20' });
    expect(second.value).toEqual({ type: 'resize', width: 30 });
    await world.run(Promise.all([first.ack(), second.ack()]));
  });

  it('calls handlers as methods of their object', async () => {
    await using setup = await open();
    const { world, conclave } = setup;
    class Mailer {
      readonly #from = 'shop';
      mail(): string {
        return this.#from;
      }
    }
    const jobs = conclave.queue('jobs', { types: { mail: types.mail } });
    void jobs.work(new Mailer());
    const { id } = await world.run(jobs.enqueue({ type: 'mail', to: 'ann' }));
    expect(await world.run(jobs.waitFor(id))).toMatchObject({ result: 'shop' });
  });

  class Money {
    readonly #cents = 250;
    get cents(): number {
      return this.#cents;
    }
  }

  it.each<[string, z.ZodType<{ cents: number }>]>([
    ['is strict', z.strictObject({ type: z.literal('pay'), cents: z.number() })],
    ['freezes its output', z.object({ cents: z.number() }).readonly()],
    ['is asynchronous', z.object({ cents: z.number() }).refine(async () => true)],
    ['returns a class instance', z.unknown().transform(() => new Money())],
    ['overwrites the type', z.unknown().transform(() => ({ type: 'other', cents: 250 }))],
  ])('keeps the type of a value whose schema %s', async (_, schema) => {
    await using setup = await open();
    const { world, conclave } = setup;
    const jobs = conclave.queue('jobs', { types: { pay: jobType(schema) } });
    void jobs.work({ pay: ({ value }) => [value.type, value.cents] });
    const value = { type: 'pay' as const, cents: 250 };
    const { id } = await world.run(jobs.enqueue(value));
    expect(await world.run(jobs.waitFor(id))).toMatchObject({ result: ['pay', 250] });
  });
});

describe('a job of a type that the worker does not know', () => {
  const older = { mail: types.mail };
  type Older = TypedQueue<typeof older>;
  const ways: Record<string, (jobs: Older, call: () => undefined, signal: AbortSignal) => Promise<unknown>> =
    {
      'a handler for each type': (jobs, mail, signal) => jobs.work({ mail }, { signal, onError() {} }),
      'a single handler': (jobs, call, signal) => jobs.work(call, { signal, onError() {} }),
      workBatches: (jobs, call, signal) => jobs.workBatches(call, { signal, onError() {} }),
      receive: (jobs, call, signal) => jobs.receive({ signal }).then(call, () => {}),
    };

  it.each(Object.entries(ways))('is left to a newer worker by %s', async (_, start) => {
    await using setup = await open();
    const { world, jobs } = setup;
    const stop = new AbortController();
    let calls = 0;
    const old = (await world.client()).queue('jobs', { types: older });
    const working = start(old, () => void (calls += 1), stop.signal);
    const { id } = await world.run(jobs.enqueue({ type: 'resize', width: '20' }));
    await world.advance(200);
    expect(await world.run(jobs.get(id))).toMatchObject({ state: 'delayed', failures: 0, errors: [] });

    stop.abort();
    await world.run(working);
    void jobs.work(handlers);
    expect(await world.run(jobs.waitFor(id))).toEqual({ state: 'completed', result: 40 });
    expect(calls).toBe(0);
  });

  it('is reported, uses no attempt for an hour, and is then dead-lettered as unreadable', async () => {
    await using world = await World.open({ trace: false });
    const conclave = await world.client({ sessionTtlMs: 600_000 });
    const jobs = conclave.queue('jobs', { types });
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    void conclave.queue('jobs', { types: older }).work({ mail: handlers.mail }, { onError });
    const { id } = await world.run(jobs.enqueue({ type: 'sweep' }));

    await world.advance(59 * 60_000);
    expect(await world.run(jobs.get(id))).toMatchObject({ state: 'delayed', failures: 0 });
    expect(errors[0]).toBeInstanceOf(InvalidValueError);
    expect(errors.length).toBeLessThan(120);

    await world.advance(3 * 60_000);
    expect(await world.run(jobs.deadLetters.get(id))).toMatchObject({
      reason: 'unreadable',
      error: expect.stringContaining('type: expected one of the job types mail, got "sweep"') as string,
      errors: [{ attempt: 1 }, { attempt: 2 }, { attempt: 3 }],
    });

    await world.run(jobs.deadLetters.retry(id));
    await world.advance(10_000);
    expect(await world.run(jobs.get(id))).toMatchObject({ failures: 0 });
  });

  it.each([true, false])(
    'blocks only its dependents and a strict group (%s), until it is replaced',
    async (strictGroupOrder) => {
      await using setup = await open();
      const { world, conclave, jobs } = setup;
      const value = { type: 'mail', to: 'ann' } as const;
      await world.run(
        jobs.enqueueFlow([
          { id: 'new', value: { type: 'sweep' }, group: 'g' },
          { id: 'dependent', value, after: ['new'] },
        ]),
      );
      await world.run(jobs.enqueueAll(['g', 'other'].map((id) => ({ id, value, group: id }))));
      const done: string[] = [];
      const old = conclave.queue('jobs', { types: older, strictGroupOrder });
      void old.work(({ id }) => void done.push(id), { onError() {} });

      await world.advance(60_000);
      expect(done.toSorted()).toEqual(strictGroupOrder ? ['other'] : ['g', 'other']);

      await world.run(jobs.enqueue(value, { id: 'new', group: 'g', replace: true }));
      await world.advance(200);
      expect(done).toHaveLength(4);
    },
  );

  it('reaches a busy new worker, although an old worker is always free', async () => {
    await using setup = await open();
    const { world, jobs } = setup;
    void (await world.client()).queue('jobs', { types: older }).work(() => {}, { onError() {} });
    for (let i = 0; i < 4; i++) {
      const client = await world.client();
      void client.queue('jobs', { types }).work(() => world.sleep(client, 1_000));
    }
    await world.run(jobs.enqueueAll(Array.from({ length: 100 }, () => ({ value: { type: 'sweep' } }))));

    // The work takes 25 s. Idle workers take turns, so the last jobs may be rejected a few more times.
    await world.advance(60_000);

    expect(await jobs.inspect()).toMatchObject({ ready: 0, delayed: 0, dead: 0, running: [] });
  });

  it('keeps its crash count, because a rejection is not a healthy run', async () => {
    await using setup = await open();
    const { world, conclave } = setup;
    const jobs = conclave.queue('jobs', { types, maxCrashes: 2 });
    const { id } = await world.run(jobs.enqueue({ type: 'sweep' }));
    const crash = () => world.run(jobs.receive().then(() => jobs.forceRelease(id)));

    await crash();
    await world.run(
      conclave
        .queue('jobs', { types: older })
        .receive({ timeoutMs: 3_000 })
        .catch(() => {}),
    );
    await crash();

    expect(await world.run(jobs.waitFor(id, { timeoutMs: 5_000 }))).toMatchObject({ reason: 'crashed' });
  });

  it('uses its attempts immediately if it has no type at all', async () => {
    await using setup = await open();
    const { world, conclave, jobs } = setup;
    void jobs.work(handlers, { onError() {} });
    const { id } = await world.run(conclave.queue('jobs').enqueue({}));

    expect(await world.run(jobs.waitFor(id, { timeoutMs: 5_000 }))).toMatchObject({ reason: 'unreadable' });
  });

  it('fails if its type was declared after the worker started', async () => {
    await using setup = await open();
    const { world, conclave, jobs } = setup;
    const growing = { ...older };
    void conclave.queue('jobs', { types: growing }).work({ mail: handlers.mail }, { onError() {} });
    Object.assign(growing, types);
    const { id } = await world.run(jobs.enqueue({ type: 'sweep' }));

    expect(await world.run(jobs.waitFor(id))).toMatchObject({
      state: 'dead',
      error: expect.stringContaining('job type "sweep" has no handler') as string,
    });
  });
});

describe('invalid input is rejected before any I/O', () => {
  const text = { note: jobType(z.unknown().transform(() => 'text') as never) };

  it.each<[(conclave: Conclave, jobs: Queue) => unknown, string]>([
    [(_, jobs) => jobs.enqueue({ type: 'mial' }), 'mail, resize, sweep, got "mial". Did you mean mail?'],
    [(_, jobs) => jobs.enqueue({ type: 'toString' }), 'got "toString"'],
    [(_, jobs) => jobs.enqueue('mail'), 'Enqueue an object such as { type: "mail" }'],
    [(_, jobs) => jobs.enqueue(null), 'expected one of the job types'],
    [(_, jobs) => jobs.enqueue({ type: 'resize', width: 1 }), 'is not valid: width: '],
    [(_, jobs) => jobs.enqueueAll([{ value: { type: 'x' } }]), 'got "x"'],
    [(_, jobs) => jobs.enqueueFlow([{ id: 'a', value: { type: 'x' } }]), 'got "x"'],
    [(_, jobs) => jobs.schedule('daily', '0 8 * * *', { type: 'x' }), 'got "x"'],
    [(_, jobs) => jobs.change('a', { value: { type: 'x' } }), 'got "x"'],
    [(_, jobs) => jobs.work({ mail() {} } as never), 'job type "resize" has no handler'],
    [(_, jobs) => jobs.work(null as never), 'requires a function or a module URL'],
    [(c) => c.queue('jobs').work(handlers as never), 'create the queue with types'],
    [(c) => c.queue('jobs', { types: text }).enqueue({ type: 'note' } as never), 'must return an object'],
    [(c) => c.queue('jobs', { types: {} }), 'types must be an object with at least one job type'],
    [(c) => c.queue('jobs', { types: ['mail'] as never }), 'types must be an object'],
    [(c) => c.queue('jobs', { types: { image } as never }), '"image" must be declared with jobType'],
    [(c) => c.queue('jobs', { types: { mail: jobType } as never }), '"mail" must be declared with jobType'],
    [(c) => c.queue('jobs', { types, schema: image } as never), 'schema and types are mutually exclusive'],
    [() => jobType({} as never), 'jobType: schema must be a Standard Schema'],
  ])('case %#: $1', async (call, message) => {
    await using setup = await open();
    const { world, conclave, jobs } = setup;
    const before = world.calls(conclave).length;
    await expect(world.run((async () => call(conclave, jobs))())).rejects.toThrow(message);
    expect(world.calls(conclave).length).toBe(before);
  });
});

// This function is only compiled.
expectTypeOf(async function (jobs: TypedQueue<typeof types>): Promise<void> {
  // @ts-expect-error -- an unknown type
  await jobs.enqueue({ type: 'mial', to: 'ann' });
  // @ts-expect-error -- a field of another type
  await jobs.enqueue({ type: 'mail', to: 'ann', width: '20' });
  // @ts-expect-error -- the schema's output instead of its input
  await jobs.enqueue({ type: 'resize', width: 20 });
  // @ts-expect-error -- a missing field
  await jobs.enqueueAll([{ value: { type: 'mail' } }]);
  // @ts-expect-error -- a missing field
  await jobs.schedule('daily', '0 8 * * *', { type: 'mail' });
  // @ts-expect-error -- a missing handler
  await jobs.work({ mail: handlers.mail, resize: handlers.resize });
  // @ts-expect-error -- a handler for an unknown type
  await jobs.work({ ...handlers, other: () => {} });
  // @ts-expect-error -- the result of another type
  await jobs.work({ ...handlers, mail: async () => 7 });
  // @ts-expect-error -- the result of another type
  await jobs.work({ ...handlers, mail: (job) => job.ack(7) });
  // @ts-expect-error -- JSON turns a Date into a string
  jobType<{ at: Date }>();
  // @ts-expect-error -- JSON turns a Date into a string
  jobType<object, Date>();

  await jobs.work(
    { ...handlers, mail: (job) => (job.value.to ? 'sent' : job.retry()) },
    {
      onError: (_, job) => void expectTypeOf(job?.value).toEqualTypeOf<JobOutput<typeof types> | undefined>(),
    },
  );
  await jobs.work(({ value }) => (value.type === 'mail' ? value.to : 7));
  await jobs.work({
    ...handlers,
    resize: (job) => void expectTypeOf(job).toExtend<Delivery<{ width: number }>>(),
  });

  const { id } = await jobs.enqueue({ type: 'resize', width: '20' });
  const job = await jobs.get(id);
  if (job?.state === 'ready') expectTypeOf(job.value.width).toEqualTypeOf<string>();
  if (job?.state === 'completed') expectTypeOf(job.result).toEqualTypeOf<number | undefined>();
  const detailed = await jobs.get(id, { details: true });
  if (detailed?.state === 'completed') expectTypeOf(detailed.result).toEqualTypeOf<number | undefined>();
  if (detailed?.state === 'dead' && detailed.reason === 'failed')
    expectTypeOf(detailed.value?.width).toEqualTypeOf<string | undefined>();
  expectTypeOf(await jobs.waitFor<'mail'>('welcome/42')).toEqualTypeOf<JobEnd<string>>();
  // oxlint-disable-next-line typescript/no-invalid-void-type -- the result of `sweep`
  expectTypeOf(await jobs.waitFor('welcome/42')).toEqualTypeOf<JobEnd<string | number | void>>();
  expectTypeOf(await jobs.waitFor(id)).toEqualTypeOf<JobEnd<number>>();
  expectTypeOf(await jobs.waitFor(42n)).toEqualTypeOf(await jobs.waitFor('42'));
  for await (const event of jobs.events({ id }))
    if (event.kind === 'completed') expectTypeOf(event.result).toEqualTypeOf<number | undefined>();
  const outbox = { queue: jobs, remove: () => {} };
  await relayOutbox({ ...outbox, read: () => [{ id: 1, value: { type: 'resize', width: '20' } as const }] });
  // @ts-expect-error -- an unknown type
  await relayOutbox({ ...outbox, read: () => [{ id: 1, value: { type: 'mial' } as const }] });
  await jobs.cancel(id);
  expectTypeOf(jobs).toExtend<Queue>();
}).toBeFunction();
