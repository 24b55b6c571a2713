import { afterEach, describe, expect, it, vi } from 'vitest';
import { Conclave, FailJob } from '../../src/index.js';
import { packError, unpackError } from '../../src/queue/worker/processes/packed-error.js';
import { summarizeError } from '../../src/base/error-summary.js';
import { World } from '../../src/testing/index.js';
import { RecordingLogger } from '../client/logging/recording-logger.js';
import { Fleet, service } from '../integrations/nestjs/fixture.js';
import { Processor } from '../../src/integrations/nestjs/index.js';
import { Observed } from '../integrations/otel/observed.js';
import { mentioning } from '../support/mentioning.js';

afterEach(() => vi.restoreAllMocks());

function recordWarnings(): unknown[][] {
  return vi.spyOn(process, 'emitWarning').mockImplementation(() => {}).mock.calls;
}

const request = { headers: { authorization: 'Bearer SECRET' }, data: '{"iban":"SECRET"}' };

describe.each([
  ['an error with fields', () => Object.assign(new Error('status 503'), { request }), 'status 503'],
  ['a cause with fields', () => new Error('no payout', { cause: request }), 'no payout'],
  ['a URL', () => new TypeError('bad URL http://ann:SECRET@example.org/hook?key=SECRET'), 'example.org/hook'],
  ['a password with a space', () => new TypeError('bad URL http://ann:my SECRET@example.org'), 'example.org'],
  ['an object', () => request, 'may contain a value'],
  ['a parse error', () => new SyntaxError('"SECRET" is not valid JSON'), 'may contain a value'],
  ['a FailJob', () => new FailJob(request), 'may contain a value'],
  [
    'a SuppressedError',
    () =>
      new SuppressedError(new Error('redis://:SECRET@cache'), new Error('status 503', { cause: request })),
    'status 503',
  ],
])('if a handler throws %s', (_, create, shown) => {
  const error = create();
  const handler = (): never => {
    throw error;
  };
  const expectSummary = (output: unknown): void => {
    expect(JSON.stringify(output)).toContain(shown);
    expect(JSON.stringify(output)).not.toContain('SECRET');
  };

  it('the warning has only a summary, and onError gets the error itself', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('payouts', { attempts: 1 });
    const [warnings, onError] = [recordWarnings(), vi.fn()];

    for (const options of [{}, { onError }]) {
      await world.run(queue.enqueue(1));
      await world.run(queue.work(handler, { untilEmpty: true, ...options }));
    }

    expectSummary(warnings);
    expect(onError.mock.calls[0]?.[0]).toBe(error);
  });

  it('the spans have only a summary', async () => {
    await using observed = await Observed.open();
    await observed.world.run(observed.queue.enqueue(1, { attempts: 1 }));
    await observed.work(handler);
    expectSummary(observed.spans().map(({ status, events, attributes }) => ({ status, events, attributes })));
  });

  it('Nest logs only a summary', async () => {
    await using world = await World.open();
    await using fleet = new Fleet(world);
    const app = await fleet.start({ providers: [service([Processor('payouts')], handler)] });
    await world.run(app.get(Conclave).queue('payouts').enqueue(1, { attempts: 1 }));
    await world.advance(1_000);
    expectSummary(fleet.logged);
  });
});

describe('if a handler throws, and so does the disposal of its resources', () => {
  const failing = (text: string): AsyncDisposable => ({
    [Symbol.asyncDispose]: () => Promise.reject(new Error(text)),
  });
  const cause = Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
  const original = Object.assign(new Error('query failed', { cause }), { code: 'E_QUERY' });
  const inOrder = /query failed.*cannot roll back.*cannot close/;
  const throwing = (error: Error) => async (): Promise<never> => {
    const resources = new AsyncDisposableStack();
    resources.use(failing('cannot close'));
    resources.use(failing('cannot roll back'));
    resources.use({ [Symbol.asyncDispose]: () => Promise.reject(error) });
    await resources.disposeAsync();
    throw new Error('the disposal did not fail');
  };

  it('all errors are stored and logged, with the details of the first', async () => {
    await using world = await World.open();
    const logger = new RecordingLogger();
    const queue = (await world.client({ logger })).queue('orders', { attempts: 1 });
    await world.run(queue.enqueue(1, { id: 'a' }));

    await world.run(queue.work(throwing(original), { untilEmpty: true }));

    const error: unknown = expect.stringMatching(inOrder);
    const stack: unknown = expect.stringContaining('error-summary.test');
    expect(await world.run(queue.get('a'))).toMatchObject({
      error,
      errors: [{ error, stack, code: 'E_QUERY', causes: [{ code: 'ECONNRESET' }] }],
    });
    expect(logger.of('job-dead')).toMatchObject([{ error: { code: 'E_QUERY', message: error, stack } }]);
  });

  it('a long message does not displace the others', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('orders', { attempts: 1 });
    await world.run(queue.enqueue(1, { id: 'a' }));
    await world.run(queue.work(throwing(new Error('x'.repeat(5_000))), { untilEmpty: true }));
    expect(await world.run(queue.get('a'))).toMatchObject({
      error: expect.stringMatching(mentioning('cannot roll back', 'cannot close')) as string,
    });
  });

  it.each(['work', 'workBatches'] as const)('a FailJob in %s still ends the attempts', async (method) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('orders', { attempts: 3 });
    await world.run(queue.enqueue(1, { id: 'a' }));
    const handler = vi.fn(throwing(new FailJob('no such order')));

    await world.run(
      method === 'work'
        ? queue.work(handler, { untilEmpty: true })
        : queue.workBatches(handler, { untilEmpty: true, maxBatchSize: 1 }),
    );

    expect(handler).toHaveBeenCalledOnce();
    expect(await world.run(queue.get('a'))).toMatchObject({ state: 'dead' });
  });

  it('the errors of a stack of resources are separated too', () => {
    const ofStack = new SuppressedError(new Error('cannot close'), new Error('cannot roll back'));
    expect(summarizeError(new SuppressedError(ofStack, original)).message).toMatch(inOrder);
  });

  it('all errors survive the transfer from a handler process', async () => {
    const thrown: unknown = await throwing(original)().catch((error: unknown) => error);
    expect(summarizeError(unpackError(packError(thrown))).message).toMatch(inOrder);
  });
});
