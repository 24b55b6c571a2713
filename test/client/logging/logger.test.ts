import assert from 'node:assert';
import { Console } from 'node:console';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { Writable } from 'node:stream';
import { EventEmitter, once } from 'node:events';
import { inspect } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { logRules } from '../../../src/client/logging/log-rules.js';
import {
  Conclave,
  connect,
  type Delivery,
  FailJob,
  jobType,
  type StandardSchema,
} from '../../../src/index.js';
import { packError, unpackError } from '../../../src/queue/worker/processes/packed-error.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';
import { RecordingLogger } from './recording-logger.js';
import { deleteClaim } from '../../queue/stored.js';

const secret = 'hunter2';

async function logged(world: World, options: Parameters<World['client']>[0] = {}) {
  const log = new RecordingLogger();
  return { log, client: await world.client({ sessionTtlMs: 3_000, ...options, logger: log }) };
}

/** Dead-letters the job `a` with a handler that throws. */
async function failJob(world: World, client: Conclave, handler: () => unknown): Promise<void> {
  const queue = client.queue('q', { attempts: 1 });
  await queue.enqueue(secret, { id: 'a' });
  void queue.work(handler);
  await world.advance(1_000);
}

const throwing = (thrown: unknown) => (): never => {
  throw thrown;
};

describe('what is logged', () => {
  it('is nothing during contention, conflicts, ordinary jobs, a reconnect and close', async () => {
    await using world = await World.open({ members: 1 });
    const [one, two] = [await logged(world), await logged(world)];
    for (const { client } of [one, two, one, two]) {
      void client.mutex('m').run(() => world.sleep(client, 100));
      void client.counter('c').add(1);
      void client.queue('q').enqueue(1);
      void client.queue('q').work(() => {});
      void client.election('e').lead(() => world.sleep(client, 5_000));
    }
    await world.advance(1_000);
    world.breakStreams(one.client, 'watch');
    await world.advance(30_000);
    await world.run(Promise.all([one.client.close(), two.client.close()]));

    expect([...one.log.lines, ...two.log.lines]).toEqual([]);
  });

  it.each(['main', 'thread'] as const)(
    'is a lost session, its hold and the next session, with keepAlive %s',
    async (keepAlive) => {
      await using world = await World.open();
      const { client, log } = await logged(world, { keepAlive });
      const { key, fencingToken } = await world.run(client.mutex('m').acquire());
      world.partition(client);
      await world.advance(5_000);
      world.heal(client);
      await world.run(client.mutex('m').run(() => {}));

      expect(log.of('lost')).toMatchObject([
        { level: 'error', key, fencingToken: String(fencingToken), error: { code: 'SESSION_LOST' } },
      ]);
      expect(log.of('session-lost')).toMatchObject([{ level: 'error', reason: 'expired' }]);
      expect(log.of('session-opened')).toMatchObject([{ level: 'info' }]);
    },
  );

  it('is the exit of the keep-alive thread', async () => {
    await using world = await World.open();
    const { client, log } = await logged(world, { keepAlive: 'thread' });
    world.killThread(client);
    await world.advance(1_000);

    expect(log.lines).toMatchObject([{ event: 'conclave:retry', what: 'keep-alive thread' }]);
  });

  it('is not the first retry of a stream in the keep-alive thread', () => {
    const rule = logRules()['conclave:retry'];
    const event = { what: 'keep-alive thread: keep-alive stream to a:1', error: new Error('closed') };

    expect(rule?.({ ...event, attempt: 1 })).toBeUndefined();
    expect(rule?.({ ...event, attempt: 2 })).toMatchObject({ message: 'retrying' });
  });

  it('is one line for a failover', async () => {
    await using world = await World.open({ members: 3 });
    const { client, log } = await logged(world, { sessionTtlMs: 15_000 });
    await client.mutex('m').acquire();
    const from = client.store.endpoint;
    world.partition(client, { endpoint: from, refuses: true });
    await world.advance(30_000);

    expect(log.lines).toMatchObject([{ event: 'conclave:failover', from, to: client.store.endpoint }]);
  });

  it('is a failed attempt and its dead letter, without a warning that repeats them', async () => {
    await using world = await World.open();
    const { client, log } = await logged(world);
    await failJob(world, client, throwing(new Error('fetch failed', { cause: new SystemError() })));

    const job = { namespace: 'conclave', queue: 'q', id: 'a' };
    const error = { name: 'Error', code: 'ECONNREFUSED', message: 'fetch failed' };
    expect(log.lines).toMatchObject([
      { level: 'warn', event: 'conclave:job-failed', ...job, attempt: 1, error },
      { level: 'error', event: 'conclave:job-dead', ...job, reason: 'failed', error },
    ]);
    expect(JSON.stringify(log.lines)).toContain('logger.test.ts');
  });

  it('is a shutdown and its warning, which replaces the process warning', async () => {
    using processWarning = vi.spyOn(process, 'emitWarning');
    await using world = await World.open();
    const { client, log } = await logged(world);
    client.inNamespace('child');
    void client.mutex('m').run(() => world.sleep(client, 2_000));
    await world.advance(100);
    await world.run(client.shutdown({ drainTimeoutMs: 500 }));

    expect(log.lines).toMatchObject([
      { level: 'info', message: 'shutdown started' },
      { level: 'warn', event: 'conclave:warning' },
      { level: 'info', message: 'shutdown finished' },
    ]);
    expect(processWarning).not.toHaveBeenCalled();
  });

  it('is a few lines per minute in an outage, which count the rest', async () => {
    await using world = await World.open({ members: 3 });
    const { client, log } = await logged(world);
    await Promise.all(Array.from({ length: 100 }, (_, i) => client.mutex(`m${i}`).acquire()));
    for (let i = 0; i < 5; i++) void client.queue(`q${i}`).work(() => {});
    await world.advance(1_000);
    world.partition(client, { refuses: true });
    await world.advance(60_000);
    const firstMinute = log.lines.splice(0);
    await world.advance(120_000);

    expect(firstMinute.length).toBeLessThan(30);
    expect(log.lines.filter((line) => !('suppressed' in line)).length).toBeLessThanOrEqual(6);
    expect(log.of('retry').find((line) => 'suppressed' in line)?.['suppressed']).toBeGreaterThan(0);
  });
});

describe('the lines of a job', () => {
  const types = { mail: jobType(), report: jobType() };

  it('have its group and type after a failure, a lost worker and a failed dependency', async () => {
    await using world = await World.open();
    const { client, log } = await logged(world);
    const queue = client.queue('q', { types, maxCrashes: 1 });
    await queue.enqueue({ type: 'report' }, { id: 'a', group: 'acme', delayMs: 60_000 });
    await queue.enqueue({ type: 'mail' }, { id: 'a', group: 'acme', replace: true });
    await (await world.run(queue.receive())).fail('no');
    await queue.enqueueFlow([
      { id: 'b', value: { type: 'mail' }, group: 'bolt', dependentsIfFailed: 'fail' },
      { id: 'c', value: { type: 'report' }, group: 'core', after: ['b'] },
    ]);
    await deleteClaim(world, await world.run(queue.receive()));
    queue.receive().catch(() => {});
    await world.advance(5_000);

    const jobs = (event: string) => log.of(event).map(({ id, group, type }) => [id, group, type].join(' '));
    expect(jobs('job-failed')).toEqual(['a acme mail', 'b bolt mail']);
    expect(jobs('job-dead')).toEqual(['a acme mail', 'b bolt mail', 'c core report']);
  });

  it.each([{}, { types }])('have no undeclared type, with the options %j', async (options) => {
    await using world = await World.open();
    const { client, log } = await logged(world);
    for (const value of [{ type: secret }, { type: 'toString' }, null])
      await client.queue('q').enqueue(value, { expiresAt: 0 });
    void client.queue('q', options as object).work(() => {});
    await world.advance(1_000);

    expect(log.of('job-dead').map((line) => 'type' in line || 'group' in line)).toEqual([
      false,
      false,
      false,
    ]);
  });
});

describe.each(['work', 'prefetch', 'workBatches'])('the one warning per minute of %s', (method) => {
  it.each<[string, number, (job: Delivery) => unknown]>([
    ['an error', 1, throwing(new Error('no'))],
    ['a string', 1, throwing('no')],
    ['undefined', 1, throwing(undefined)],
    ['a timeout', 1, ({ signal }) => once(signal, 'abort')],
    ['suppressed lines', 201, () => Promise.reject(new Error('no'))],
  ])('is not used up by %s', async (_, length, fail) => {
    await using world = await World.open();
    const { client, log } = await logged(world);
    const queue = client.queue('q', { attempts: 1, timeoutMs: 500 });
    const handler = (job: Delivery) =>
      job.id === 'last' ? job.ack().then(throwing(new Error('unseen'))) : fail(job);
    if (method === 'workBatches')
      void queue.workBatches((jobs) => Promise.all(jobs.map(handler)), { maxBatchSize: 1 });
    else void queue.work(handler, method === 'prefetch' ? { prefetch: 4 } : {});
    world.latency(client, { requestMs: 1, replyMs: 1 });
    await world.run(queue.enqueueAll(Array.from({ length }, () => ({ value: 1 }))));
    await world.advance(5_000);
    await world.run(queue.enqueue(1, { id: 'last' }));
    await world.advance(1_000);

    expect(log.of('warning').at(-1)).toMatchObject({ error: { message: 'unseen' } });
  });
});

it('leaves the warning about a logged error on its channel, once per minute', async () => {
  await using world = await World.open();
  const { client, log } = await logged(world);
  const [error, listener] = [new Error('no'), vi.fn()];
  await client.queue('q').enqueue(1);
  subscribe('conclave:warning', listener);
  await failJob(world, client, throwing(error)).finally(() => unsubscribe('conclave:warning', listener));

  expect(listener.mock.calls).toMatchObject([[{ error }, 'conclave:warning']]);
  expect(log.of('warning')).toEqual([]);
});

describe('a queue that exceeds the limit of lines', () => {
  async function flood(world: World) {
    const { client, log } = await logged(world);
    const noisy = client.queue('noisy', { attempts: 1 });
    await noisy.enqueueAll(Array.from({ length: 250 }, (_, value) => ({ value })));
    void noisy.work(throwing(new Error('no')), { concurrency: 50, onError: () => {} });
    await world.advance(5_000);
    expect(log.of('job-dead')).toHaveLength(200);
    log.lines.length = 0;
    return { client, log };
  }
  const summary = {
    level: 'error',
    message: 'suppressed lines: job dead-lettered',
    queue: 'noisy',
    suppressed: 50,
  };

  it('does not hide the failures of another queue', async () => {
    await using world = await World.open();
    const { client, log } = await flood(world);
    await failJob(world, client, throwing(new Error('no')));

    expect(log.of('job-dead')).toMatchObject([{ queue: 'q', id: 'a' }]);
  });

  it('leaves each other failing queue one line and its count', async () => {
    await using world = await World.open();
    const { client, log } = await flood(world);
    const tenants = Array.from({ length: 10 }, (_, i) => `tenant${i}`);
    for (const name of tenants) {
      const queue = client.queue(name, { attempts: 1 });
      await queue.enqueueAll(Array.from({ length: 20 }, (_, value) => ({ value })));
      void queue.work(throwing(new Error('no')), { concurrency: 20, onError: () => {} });
      await world.advance(1_000);
    }
    await world.advance(60_000);

    expect(log.of('job-dead').map((line) => [line['queue'], line['suppressed']])).toEqual([
      ...tenants.map((name) => [name, undefined]),
      ['noisy', 50],
      ...tenants.map((name) => [name, 19]),
    ]);
  });

  it('has its dropped lines counted once, at the end of the minute', async () => {
    await using world = await World.open();
    const { client, log } = await flood(world);
    await world.advance(60_000);
    expect(log.of('job-dead')).toMatchObject([summary]);

    await client.queue('noisy', { attempts: 1 }).enqueue(1, { id: 'next' });
    await world.advance(120_000);
    await world.run(client.close());
    expect(log.of('job-dead')).toMatchObject([summary, { id: 'next' }]);
  });

  it('has its dropped lines counted when the client closes', async () => {
    await using world = await World.open();
    const { client, log } = await flood(world);
    await world.run(client.close());

    expect(log.of('job-dead')).toMatchObject([summary]);
  });
});

it('logs a lost lock, however many jobs and holds of queues are lost with it', async () => {
  await using world = await World.open();
  const { transport, runtime } = world.peer();
  const log = new RecordingLogger();
  // Unlike `world.client()`, this client keeps its maintenance tickets on its session.
  await using client = Conclave.over(transport, { runtime, logger: log, sessionTtlMs: 3_000 });
  const published: string[] = [];
  const onLost = (event: unknown) => void published.push((event as { key: string }).key);
  subscribe('conclave:lost', onLost);
  onTestFinished(() => void unsubscribe('conclave:lost', onLost));
  const untilStopped = ({ signal }: { signal: AbortSignal }) => once(signal, 'abort');
  for (let i = 0; i < 25; i++) {
    await world.run(client.queue(`q${i}`).enqueue(0));
    void client.queue(`q${i}`, { maxRunning: 1 }).work(untilStopped);
  }
  await world.advance(1_000);
  const hold = await world.run(client.mutex('billing').acquire());

  await world.store.lease.revoke(hold.session.leaseId);
  await world.advance(100);

  const keysOf = (message: string) =>
    log.of('lost').flatMap((line) => (line.message === message ? [line['key']] : []));
  expect(keysOf('hold lost')).toEqual([hold.key]);
  expect(keysOf('job claim lost')).toEqual(
    Array(20).fill(expect.stringContaining(byFormat('/active/', '/run/'))),
  );
  expect(published).toHaveLength(byFormat(3, 2) * 25 + 1); // a claim, the maintenance and in format 1 a permit
});

it('gets the events and warnings of its client and its children only', async () => {
  await using world = await World.open();
  const [one, two] = [await logged(world), await logged(world)];
  const session = await one.client.withSession();
  await session.mutex('m').acquire();
  await two.client.forceRelease('mutex', 'm');
  await failJob(world, one.client.inNamespace('child'), throwing(new Error('no')));
  await two.client.queue('steps').enqueue(1);
  const job = await two.client.queue('steps').receive();
  await job.step('a', () => 1n);

  expect(one.log.lines).toMatchObject([
    { event: 'conclave:lost' },
    { event: 'conclave:job-failed', namespace: 'child' },
    { event: 'conclave:job-dead' },
  ]);
  expect(two.log.lines).toMatchObject([{ event: 'conclave:warning' }]);
});

describe('values and secrets', () => {
  const caught = (fail: () => unknown): unknown => {
    try {
      return fail();
    } catch (error) {
      return error;
    }
  };
  const quoting = (cause: unknown, format: (value: unknown) => string): Error =>
    new Error(`rejected: ${format(cause)}`, { cause });
  const parseError = caught(() => JSON.parse(secret));
  const thrownValues = {
    'a JSON error': parseError,
    'a wrapped JSON error': new Error(`bad job: ${String(parseError)}`, { cause: parseError }),
    'an error with issues': Object.assign(new Error(secret), { issues: [] }),
    'an assertion': caught(() => assert.strictEqual(secret, '')),
    'an argument error': caught(() => Buffer.alloc(secret as never)),
    'fields and causes': Object.assign(new Error('no', { cause: new Error(secret) }), { body: secret }),
    'an object': { message: secret },
    'a FailJob of an object': new FailJob({ secret }),
    'an object as JSON': JSON.stringify({ secret }),
    'an array as JSON': JSON.stringify([1, secret]),
    'a string as JSON': JSON.stringify(secret),
    'truncated JSON': JSON.stringify([1, secret, 2]).slice(0, -2),
    'JSON before text': `${JSON.stringify([secret])} was rejected`,
    'JSON in JSON before text': `${JSON.stringify(JSON.stringify({ secret }))} was rejected`,
    'JSON after a tag': `[smtp relay] refused ${JSON.stringify([1, secret])}`,
    'JSON after a name': `"Sent" lacks ${JSON.stringify({ secret })}`,
    'an inspected set': inspect(new Set([secret])),
    'a value that a handler process cannot clone': unpackError(packError(Symbol(secret))),
    'a FailJob of such a value': unpackError(packError(new FailJob(Symbol(secret)))),
    'an inspected map': inspect(new Map([[1, secret]])),
    'an inspected object on several lines': inspect({ secret }, { compact: false }),
    'a message that quotes an object': new Error(`crashed: {"secret":"${secret}"}`, { cause: { secret } }),
    'a message that quotes a long object': quoting({ secret, padding: 'x'.repeat(1_000) }, JSON.stringify),
    'a message that quotes a long array': quoting([1, secret, 'x'.repeat(1_000)], JSON.stringify),
    'a message that inspects an array': quoting([secret], inspect),
    'a message that quotes a FailJob': quoting(new FailJob([1, secret]), String),
    'an unhandled error event': caught(() => new EventEmitter().emit('error', { secret })),
    'a password in a URL': new Error(`cannot reach postgres://ann:${secret}@db/shop`),
    'a token in a URL': `GET https://example.org/a?token=${secret} failed`,
    'a getter that throws': Object.defineProperty(new Error(), 'message', { get: throwing(secret) }),
  };

  it('are not logged, whatever a handler throws', async () => {
    for (const [name, thrown] of Object.entries(thrownValues)) {
      await using world = await World.open();
      const { client, log } = await logged(world);
      await failJob(world, client, throwing(thrown));

      expect(log.of('job-dead'), name).toHaveLength(1);
      expect(inspect(log.lines, { depth: null, showHidden: true }), name).not.toContain(secret);
    }
  });

  it('are not suspected in an ordinary message', async () => {
    for (const thrown of [
      new Error('HTTP 404', { cause: 404 }),
      new Error('the user is null', { cause: null }),
      new Error('send failed: timeout', { cause: 'timeout' }),
      new Error('send failed', { cause: { secret } }),
      '[smtp] refused',
      'no user {id}',
      'no user { id }',
      '[2/3] upload failed',
      new FailJob('[smtp relay] refused'),
      new FailJob('"Sent" folder is missing'),
      unpackError(packError(new FailJob('[smtp relay] refused'))) as Error,
      new Error('GET /rates [ try 2 ] failed', { cause: { secret } }),
    ]) {
      await using world = await World.open();
      const { client, log } = await logged(world);
      await failJob(world, client, throwing(thrown));

      const message = typeof thrown === 'string' ? thrown : thrown.message;
      expect(log.of('job-dead')).toMatchObject([{ error: { message } }]);
    }
  });

  it('are not logged with the name of an unknown job type', async () => {
    await using world = await World.open();
    const { client, log } = await logged(world);
    await client.queue('q', { attempts: 1 }).enqueue({ type: 'resize', secret });
    void client.queue('q', { types: { mail: jobType() } }).work(() => {});
    await world.advance(1_000);

    expect(log.of('job-failed')[0]).toHaveProperty('error.message', expect.stringContaining('got "resize"'));
    expect(JSON.stringify(log.lines)).not.toContain(secret);
  });

  it('are not logged if a schema quotes a job or a configuration value', async () => {
    const validate = (value: unknown) => ({ issues: [{ message: `got ${String(value)}` }] });
    const schema: StandardSchema = { '~standard': { version: 1, vendor: 'test', validate } };
    await using world = await World.open();
    const { client, log } = await logged(world);
    const config = client.config('c');
    await config.set(secret);
    await config.close();
    void client.config('c', { schema }).ready().catch(String);
    const queue = client.queue('q', { attempts: 1 });
    await queue.enqueueFlow([
      { id: 'a', value: secret, dependentsIfFailed: 'fail' },
      { id: 'b', value: secret, after: ['a'] },
    ]);
    void client.queue('q', { schema }).work(() => {});
    await world.advance(1_000);

    expect(log.lines).toMatchObject([
      { event: 'conclave:config-failed', error: { code: 'INVALID_VALUE' } },
      { event: 'conclave:job-failed', error: { code: 'INVALID_VALUE' } },
      { event: 'conclave:job-dead', reason: 'unreadable' },
      { event: 'conclave:job-dead', dependency: 'a' },
    ]);
    expect(JSON.stringify(log.lines)).not.toContain(secret);
  });
});

it('changes nothing if it throws or rejects', async () => {
  for (const write of [throwing(new Error('disk full')), () => Promise.reject(new Error('disk full'))]) {
    await using world = await World.open();
    const client = await world.client({ logger: { info: write, warn: write, error: write } });
    await failJob(world, client, throwing('no'));
    await client.queue('q').enqueue(1, { id: 'b' });

    expect(await world.run(client.queue('q').waitFor('b'))).toMatchObject({ state: 'dead' });
    await world.run(client.shutdown());
  }
});

it('prints the message first on a console', async () => {
  let output = '';
  const write = (chunk: Buffer, _: unknown, done: () => void): void => {
    output += String(chunk);
    done();
  };
  await using world = await World.open();
  const client = await world.client({ logger: new Console(new Writable({ write })) });
  await failJob(world, client, throwing('no'));

  expect(output).toMatch(/^conclave: job attempt failed \{.*id: 'a',.*message: 'no'/s);
});

it('passes one entry to winston, and two arguments to a wrapper that inherits from it', async () => {
  const [log, wrapped] = [vi.fn(), vi.fn()];
  const winston = { log, transports: [], exceptions: {}, info() {}, warn() {}, error() {} };
  await using world = await World.open();
  for (const methods of [{}, { info: wrapped, warn: wrapped, error: wrapped }]) {
    const logger = Object.assign(Object.create(winston) as typeof winston, methods);
    await world.run((await world.client({ logger })).shutdown());
  }

  const fields = { event: 'conclave:shutdown', namespace: 'conclave' };
  expect(log).toHaveBeenCalledWith({ ...fields, level: 'info', message: 'shutdown started' });
  expect(wrapped).toHaveBeenCalledWith(fields, 'shutdown started');
});

it.each([null, true, 'pino', () => {}, { info() {}, warn() {} }])(
  'rejects %o as a logger',
  async (logger) => {
    const connecting = connect({ endpoints: '127.0.0.1:1', logger: logger as never });

    await expect(connecting).rejects.toThrow(TypeError);
    await expect(connecting).rejects.toThrow(/^logger .*lacks.* error$/);
  },
);

class SystemError extends Error {
  readonly code = 'ECONNREFUSED';
}
