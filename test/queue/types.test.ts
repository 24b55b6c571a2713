import { afterAll, beforeAll, expect, expectTypeOf, it, vi } from 'vitest';
import { z } from 'zod';
import {
  type Conclave,
  connect,
  type DeadLetter,
  type Delivery,
  type InferInput,
  type InferOutput,
  type InputOf,
  type JobEnd,
  type JobInfo,
  type NewJob,
  type OutputOf,
  type Queue,
  type StandardSchema,
} from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

// Most of these assertions are checked by the compiler, in `npm run check`.

interface Mail {
  readonly to: string;
  readonly cc?: string;
  readonly parts?: readonly Mail[];
}

declare enum Color {
  red = 'red',
}

useVirtualClock();

const lengths = z.string().transform((text) => text.length);
let conclave: Conclave;

beforeAll(async () => {
  conclave = await connect('memory:');
});

afterAll(() => conclave.close());

it('a queue is typed by the value of its jobs', async () => {
  class Mailer {
    readonly #queue: Queue<Mail>;

    constructor(queue: Queue<Mail>) {
      this.#queue = queue;
    }

    async send(mail: Mail): Promise<string> {
      await this.#queue.enqueue(mail);
      return (await this.#queue.receive()).value.to;
    }
  }
  const mails = conclave.queue<Mail>('mails', { attempts: 5 });
  expectTypeOf(mails).toEqualTypeOf<Queue<Mail>>();
  expectTypeOf<(typeof mails)['enqueue']>().parameter(0).toEqualTypeOf<Mail>();
  expectTypeOf<(typeof mails)['receive']>().returns.resolves.toEqualTypeOf<Delivery<Mail>>();
  expectTypeOf(mails).toExtend<Queue>();
  expectTypeOf(mails).not.toExtend<Queue<{ readonly from: string }>>();
  expect(await new Mailer(mails).send({ to: 'ada' })).toBe('ada');
});

it('a queue with a schema accepts its input type and delivers its output type', () => {
  const queue = conclave.queue('lengths', { schema: lengths });
  expectTypeOf(queue).toEqualTypeOf<Queue<typeof lengths>>();
  expectTypeOf<(typeof queue)['enqueue']>().parameter(0).toEqualTypeOf<string>();
  expectTypeOf<(typeof queue)['enqueueAll']>().parameter(0).toEqualTypeOf<readonly NewJob<string>[]>();
  expectTypeOf<(typeof queue)['receive']>().returns.resolves.toEqualTypeOf<Delivery<number>>();
  expectTypeOf<(typeof queue)['workBatches']>()
    .parameter(0)
    .parameter(0)
    .toEqualTypeOf<readonly Delivery<number>[]>();
});

it('queues with the same input and output types are interchangeable, with or without a schema', () => {
  expectTypeOf<Queue<StandardSchema<Mail>>>().toExtend<Queue<Mail>>();
  expectTypeOf<Queue<Mail>>().toExtend<Queue<StandardSchema<Mail>>>();
  expectTypeOf<Queue<typeof lengths>>().toExtend<Queue>();
  expectTypeOf<Queue<typeof lengths>>().not.toExtend<Queue<number>>();
});

it('a queue infers its type from the assignment target', () => {
  const mails: Queue<Mail> = conclave.queue('mails');
  const checked: Queue<StandardSchema<Mail>> = conclave.queue('mails', { attempts: 5 });
  expectTypeOf(mails).toEqualTypeOf(checked);
});

it('a step has the type of its result unless JSON serialization changes that type', async () => {
  const queue = conclave.queue('steps');
  await queue.enqueue('x');
  await using delivery = await queue.receive();
  const receipt = await delivery.step('charge', async () => ({ receipt: 7 }));
  const when = await delivery.step('when', () => new Date(0));
  expectTypeOf(receipt).toEqualTypeOf<{ receipt: number }>();
  expectTypeOf(when).toBeUnknown();
  expect([receipt, when]).toEqual([{ receipt: 7 }, '1970-01-01T00:00:00.000Z']);
});

it('job values can have any type', () => {
  type Tree = { readonly [name: string]: Tree } | string;
  type Any = ReturnType<typeof JSON.parse>;
  expectTypeOf<InputOf<unknown>>().toBeUnknown();
  expectTypeOf<OutputOf<unknown>>().toBeUnknown();
  expectTypeOf<OutputOf<StandardSchema>>().toBeUnknown();
  expectTypeOf<InputOf<Any>>().toBeAny();
  expectTypeOf<OutputOf<Any>>().toBeAny();
  expectTypeOf<OutputOf<Color>>().toEqualTypeOf<Color>();
  expectTypeOf<OutputOf<Tree>>().toEqualTypeOf<Tree>();
  expectTypeOf<OutputOf<readonly Mail[] | boolean>>().toEqualTypeOf<readonly Mail[] | boolean>();
});

it('a function can be generic over all queues', async () => {
  const named = <Value>(name: string): Queue<StandardSchema<Value>> => conclave.queue<Value>(name);
  const checked = <Schema extends StandardSchema>(name: string, schema: Schema): Queue<Schema> =>
    conclave.queue(name, { schema });
  async function byValue<Value>(queue: Queue<StandardSchema<Value>>, value: Value): Promise<Value> {
    await queue.enqueue(value);
    const delivery: Delivery<Value> = await queue.receive();
    return delivery.value;
  }
  async function bySchema<Schema extends StandardSchema>(
    queue: Queue<Schema>,
    value: InferInput<Schema>,
  ): Promise<InferOutput<Schema>> {
    await queue.enqueue(value);
    const delivery: Delivery<InferOutput<Schema>> = await queue.receive();
    return delivery.value;
  }
  const mail = await byValue(named<Mail>('a'), { to: 'ada' });
  const sameMail = await bySchema(conclave.queue<Mail>('b'), mail);
  const length = await bySchema(checked('c', lengths), sameMail.to);
  expectTypeOf(length).toEqualTypeOf<number>();
  expect(length).toBe(3);
});

// This function is only compiled.
expectTypeOf(async function (): Promise<void> {
  const queue = conclave.queue<typeof lengths, boolean>('lengths', { schema: lengths });
  const onError = (_: unknown, job?: Delivery<number, boolean>): unknown => job;
  await queue.work(({ value }) => value > 1, { onError });
  await queue.work(new URL('file:///handler.js'), { onError });
  await queue.workBatches(([first]) => first?.ack(true), { onError });
  // @ts-expect-error -- a result of another type
  await queue.work(async () => 7);
  // @ts-expect-error -- a result of another type
  await (await queue.receive()).ack(7);
  expectTypeOf(await queue.waitFor('a')).toEqualTypeOf<JobEnd<boolean>>();

  // Stored values have the schema's input type.
  const job = await queue.get('a');
  if (job?.state === 'ready') expectTypeOf(job.nextRun?.value ?? job.value).toEqualTypeOf<string>();
  if (job?.state === 'completed') expectTypeOf(job.result).toEqualTypeOf<boolean | undefined>();
  expectTypeOf((await queue.jobs()).jobs[0]!.value).toEqualTypeOf<string>();
  expectTypeOf((await queue.jobs({ state: 'completed' })).jobs[0]!.result).toEqualTypeOf<
    boolean | undefined
  >();
  for await (const event of queue.events())
    if (event.kind === 'completed') expectTypeOf(event.result).toEqualTypeOf<boolean | undefined>();
  for await (const letter of queue.deadLetters.list()) {
    expectTypeOf(letter.value).toBeUnknown();
    if (letter.reason !== 'unreadable') expectTypeOf(letter.value).toEqualTypeOf<string>();
  }

  const mails = conclave.queue<Mail, number>('mails');
  const assigned: Queue<Mail, number> = conclave.queue('mails');
  expectTypeOf(mails).toEqualTypeOf(assigned);
  expectTypeOf(mails).toExtend<Queue<Mail>>();
  expectTypeOf(mails).toExtend<Queue>();
  expectTypeOf(await conclave.queue('untyped').waitFor<number>('a')).toEqualTypeOf<JobEnd<number>>();
}).toBeFunction();

// This function is only compiled.
expectTypeOf(async function (job: JobInfo, letter: DeadLetter) {
  const schema = z.object({ width: z.number().default(1) });
  const images: Queue<z.output<typeof schema>> = conclave.queue('images', { schema });
  const mails = conclave.queue<Mail>('mails');
  for (const queue of [images, mails]) {
    expectTypeOf((await queue.jobs({ state: 'dead' })).jobs[0]!.diedAt).toEqualTypeOf<Date>();
    await queue.jobs({ state: 'ready' });
    await queue.get('a', { details: true });
    await queue.deadLetters.get('a', {});
    queue.deadLetters.list({});
    await queue.waitFor('a');
    queue.events();
  }

  vi.spyOn(mails, 'get').mockResolvedValue(job);
  vi.spyOn(mails, 'jobs').mockResolvedValue({ jobs: [job], next: undefined });
  vi.spyOn(mails.deadLetters, 'get').mockResolvedValue(letter);
  for await (const event of mails.events({ id: 'a' }))
    if (event.kind === 'state' && event.job?.state === 'ready')
      expectTypeOf(event.job.value).toEqualTypeOf<Mail>();
}).toBeFunction();
