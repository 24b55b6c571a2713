import { once } from 'node:events';
import {
  type DynamicModule,
  type INestApplicationContext,
  type OnApplicationBootstrap,
  type Provider,
  Scope,
} from '@nestjs/common';
import { LazyModuleLoader } from '@nestjs/core';
import { Cron, CronExpression, ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import { HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { of } from 'rxjs';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import {
  AuthError,
  Conclave,
  type Delivery,
  type Hold,
  jobType,
  type Leadership,
} from '../../../src/index.js';
import {
  ConclaveHealthIndicator,
  ConclaveModule,
  type ConclaveModuleOptions,
  CronOnce,
  currentHold,
  Locked,
  OnLeader,
  Processor,
} from '../../../src/integrations/nestjs/index.js';
import { handlerHooks } from '../../../src/integrations/nestjs/lifecycle.js';
import { checkModuleOptions } from '../../../src/integrations/nestjs/options.js';
import { World } from '../../../src/testing/index.js';
import { RecordingLogger } from '../../client/logging/recording-logger.js';
import { countSurvivors } from '../../support/garbage.js';
import { mentioning } from '../../support/mentioning.js';
import { collectWarnings } from '../../support/warnings.js';
import { Fleet, moduleOf, type Service, service } from './fixture.js';

let world: World;
let fleet: Fleet;

/** Defines the tests that must pass with every supported Nest version. */
export function nestContract(): void {
  const listeners = process.listeners('SIGTERM');
  beforeEach(async () => {
    world = await World.open();
    fleet = new Fleet(world);
    return async () => {
      await fleet[Symbol.asyncDispose]();
      await world[Symbol.asyncDispose]();
      expect(process.listeners('SIGTERM')).toEqual(listeners);
    };
  });
  describe('the module', moduleContract);
  describe('a shutdown that drains', draining);
  describe.each([false, true, undefined])('a hold from acquire, with drain: %s', openHolds);
  describe('@Locked', locked);
  describe('handlers', handlers);
  describe('@CronOnce', cronOnce);
  describe('a misused decorator', mistakes);
}

function start(...providers: Provider[]): Promise<INestApplicationContext> {
  return fleet.start({ providers });
}

function moduleContract(): void {
  it('reads its options from another provider', async () => {
    const configured = ConclaveModule.forRootAsync({
      imports: [moduleOf({ providers: [{ provide: 'name', useValue: 'shop' }], exports: ['name'] })],
      inject: ['name'],
      useFactory: async (namespace: string) => ({ ...fleet.options, namespace }),
    });
    expect((await fleet.startBare({ imports: [configured] })).get(Conclave).namespace).toBe('shop');
  });

  it('passes its logger to the client', async () => {
    const logger = new RecordingLogger();
    const configured = ConclaveModule.forRoot({ ...fleet.options, drain: true, logger });
    await (await fleet.startBare({ imports: [configured] })).close();
    expect(logger.lines).toMatchObject([{ message: 'shutdown started' }, { message: 'shutdown finished' }]);
  });

  it.each([
    [{ endpoint: 'memory:' }, '"endpoint"'],
    [{ runHandlers: 'false' }, 'runHandlers'],
    [{ drain: 5_000 }, 'drain'],
    [{ application: 'a/b' }, 'application'],
    [{ drainTimeoutMs: -1 }, 'drainTimeoutMs'],
  ])('rejects %j', async (options, message) => {
    await expect(fleet.start({}, options as object)).rejects.toThrow(message);
  });

  it('connects to the endpoint of a URL, and rejects options in a second argument', () => {
    const forRoot = ConclaveModule.forRoot.bind(null) as (...args: unknown[]) => DynamicModule;
    expect(() => forRoot('memory:', { namespace: 'shop' })).toThrow(mentioning('forRoot', 'one argument'));
    expect(checkModuleOptions(new URL('memory:shop')).connection).toEqual({ endpoints: 'memory:shop' });
  });

  it('runs handlers only while all providers are ready, and lets all hooks use the connection', async () => {
    const events: string[] = [];
    const database: Provider = {
      provide: 'database',
      inject: [Conclave],
      useFactory: (conclave: Conclave) => ({
        onApplicationBootstrap: () => world.settle().then(() => events.push('ready')),
        onModuleDestroy: () => events.push('destroyed'),
        onApplicationShutdown: () =>
          conclave
            .mutex('m')
            .run(() => events.push('locked'), { timeoutMs: 1_000 })
            .catch(() => {}),
      }),
    };
    const Leader = service([OnLeader('scheduler')], async ({ signal }: Leadership) => {
      events.push('leads');
      await once(signal, 'abort');
      await fleet.pause(1_000);
      events.push('resigns');
    });
    const Payments = service([Locked('orders')], () => fleet.pause(2_000).then(() => events.push('paid')));
    const imports = [moduleOf({ global: true, providers: [database] })];
    const app = await fleet.start({ imports, providers: [database, Leader, Payments] });

    await world.run(Promise.all([app.get(Payments).run(), app.close()]));

    expect(events.join(' ')).toBe('ready ready leads resigns paid destroyed destroyed locked locked');
  });

  it.each(['before', 'after'])(
    'lets a global module that is imported %s it lock in every hook',
    async (position) => {
      const events: string[] = [];
      const Database = service([Locked('migrations')], (event: string) => events.push(event));
      const hooks = ['onModuleInit', 'onApplicationBootstrap', 'onModuleDestroy', 'onApplicationShutdown'];
      const useFactory = (): Service => {
        const database = new Database();
        const lockIn = (hook: string) => () => database.run(hook).catch(() => {});
        return Object.assign(database, Object.fromEntries(hooks.map((hook) => [hook, lockIn(hook)])));
      };
      const imports = [
        moduleOf({ global: true, providers: [{ provide: Database, useFactory }] }),
        ConclaveModule.forRoot(fleet.options),
      ];
      const app = await fleet.startBare({ imports: position === 'before' ? imports : imports.toReversed() });

      await world.run(app.close());

      expect(events).toEqual(hooks);
    },
  );

  it('logs a handler that does not stop in time and continues the shutdown', async () => {
    const providers = [service([OnLeader('scheduler')], () => fleet.pause(60_000))];
    const app = await fleet.start({ providers }, { drain: false, drainTimeoutMs: 500 });
    await world.run(app.close(), { limitMs: 1_000 });
    expect(fleet.logged.at(-1)).toMatch(
      mentioning('@OnLeader("scheduler")', 'Orders.run', 500, 'drainTimeoutMs'),
    );
    await world.advance(60_000);
  });

  it('handles signals as PID 1 even before the modules are initialized', async () => {
    const { pid } = process;
    const before = process.listenerCount('SIGTERM');
    const added = vi.fn(() => process.listenerCount('SIGTERM') - before);
    const providers = [{ provide: 'early', inject: [Conclave], useFactory: added }];
    Object.defineProperty(process, 'pid', { value: 1 });
    try {
      await fleet.start({ providers }, { handleSignals: false });
      expect(added).toHaveLastReturnedWith(0);
      await fleet.start({ providers }, { handleSignals: true });
      expect(added).toHaveLastReturnedWith(1);
      expect(added()).toBe(1);
    } finally {
      Object.defineProperty(process, 'pid', { value: pid });
    }
  });

  it('installs one shared signal handler, or none with handleSignals: false', async () => {
    const before = process.listenerCount('SIGTERM');
    await fleet.start({}, { handleSignals: false });
    expect(process.listenerCount('SIGTERM')).toBe(before);
    await Promise.all([start(), start()]);
    expect(process.listenerCount('SIGTERM')).toBe(before + 1);
  });

  it('reports a failed read without guessing its cause', async () => {
    const app = await start();
    vi.spyOn(app.get(Conclave).store, 'get').mockRejectedValue(new AuthError('permission denied'));

    expect(await world.run(app.get(ConclaveHealthIndicator).isHealthy('etcd'))).toMatchObject({
      etcd: { status: 'down', message: 'a read from etcd failed or timed out' },
    });
  });

  it.each([
    ['the connection is closed', /^[^@]+$/, []],
    ['a handler has stopped', mentioning('@Processor("mails")', 'Orders.run'), [Processor('mails')]],
  ])('reports to Terminus that %s', async (_, message, decorators) => {
    const app = await fleet.start({ imports: [TerminusModule], providers: [service(decorators)] });
    const check = (): Promise<unknown> =>
      app.get(HealthCheckService).check([() => app.get(ConclaveHealthIndicator).isHealthy('etcd')]);
    expect(await check()).toMatchObject({ status: 'ok', info: { etcd: { status: 'up' } } });
    await world.run(app.get(Conclave).close());
    await expect(check()).rejects.toMatchObject({
      response: { error: { etcd: { status: 'down', message: expect.stringMatching(message) as string } } },
    });
  });
}

function draining(): void {
  /** Closes an application while one method of each kind is running, and returns how each ended. */
  async function closeDuring(
    work: (hold: Hold) => Promise<unknown>,
    options: ConclaveModuleOptions,
  ): Promise<{ readonly events: string[]; readonly other: Conclave }> {
    const events: string[] = [];
    const record =
      (kind: string) =>
      async (hold = currentHold()) => {
        await work(hold);
        events.push(`${kind} ${hold.signal.aborted ? 'aborted' : 'finished'}`);
      };
    const Payments = service([Locked('orders')], record('locked'));
    const providers = [
      Payments,
      service([Processor('mails')], record('processor')),
      service([OnLeader('scheduler')], record('leader')),
      service([CronOnce('report', { everyMs: 1_000 })], record('cron')),
      { provide: 'database', useValue: { onModuleDestroy: () => events.push('destroyed') } },
    ];
    const other = (await fleet.start({}, { runHandlers: false })).get(Conclave);
    const app = await fleet.start({ providers }, options);
    await other.queue('mails').enqueueAll([{ value: 1 }, { value: 2 }]);
    const paid = app.get(Payments).run();
    await world.advance(1_500);
    fleet.logged.length = 0;
    await world.run(Promise.all([app.close(), paid]));
    return { events: [...events.slice(0, -1).sort(), ...events.slice(-1)], other };
  }
  const all = (outcome: string): string[] => [
    ...['cron', 'leader', 'locked', 'processor'].map((kind) => `${kind} ${outcome}`),
    'destroyed',
  ];

  it('lets every kind of method finish before providers are destroyed, and starts no other job', async () => {
    const work = ({ stopping }: Hold): Promise<void> =>
      once(stopping, 'abort').then(() => fleet.pause(3_000));
    const { events, other } = await closeDuring(work, { drain: true, drainTimeoutMs: Infinity });
    expect(events).toEqual(all('finished'));
    expect(world.now()).toBe(4_500);
    expect(fleet.logged).toEqual([]);
    expect(await other.queue('mails').receive({ timeoutMs: 0 })).toMatchObject({ value: 2, attempt: 1 });
  });

  it('aborts and names every kind of method at the timeout, and waits for its cleanup', async () => {
    const warnings = collectWarnings();
    const work = ({ signal }: Hold): Promise<void> => once(signal, 'abort').then(() => fleet.pause(100));
    const { events } = await closeDuring(work, { drain: true, drainTimeoutMs: 2_000 });
    expect(events).toEqual(all('aborted'));
    expect(world.now()).toBe(3_600);
    expect(fleet.logged).toHaveLength(4);
    expect(warnings).toEqual([]);
  });

  it('lets jobs finish by default, and aborts only a leader immediately', async () => {
    const { events } = await closeDuring(() => fleet.pause(5_000), {});
    expect(events).toEqual(all('finished').with(1, 'leader aborted'));
    expect(fleet.logged).toEqual([]);
  });

  it('aborts jobs at the timeout by default', async () => {
    const { events } = await closeDuring(({ signal }) => once(signal, 'abort'), {});
    expect(events).toEqual(all('aborted'));
    expect(world.now()).toBe(11_500);
  });

  it('aborts all handlers immediately with drain: false', async () => {
    const { events } = await closeDuring(() => fleet.pause(5_000), { drain: false });
    expect(events).toEqual(all('aborted').with(2, 'locked finished'));
  });

  it("drains a provider's own worker, and waits for a locked call that a hook starts", async () => {
    const events: string[] = [];
    const finish = async ({ signal }: Hold): Promise<void> => {
      await fleet.pause(1_000);
      events.push(signal.aborted ? 'aborted' : 'finished');
    };
    const provider: Provider = {
      provide: 'worker',
      inject: [Conclave],
      useFactory: (conclave: Conclave) => ({
        onModuleInit: () => void conclave.queue('mails').work(finish),
        onModuleDestroy: async () => {
          if (events.includes('destroyed')) return; // the fleet closes the application again
          events.push('destroyed');
          await new Promise((resolve) => void conclave.mutex('m').run((hold) => (resolve(0), finish(hold))));
        },
      }),
    };
    const app = await fleet.start({ providers: [provider] });
    await app.get(Conclave).queue('mails').enqueue(1);
    await world.settle();
    await world.run(app.close());
    expect(events).toEqual(['finished', 'destroyed', 'finished']);
  });

  it("aborts a provider's own job at the timeout, before the provider is destroyed", async () => {
    const events: string[] = [];
    const send = async ({ signal }: Delivery): Promise<void> => {
      await once(signal, 'abort');
      await fleet.pause(100);
      events.push('cleaned up');
    };
    const providers = [
      { provide: 'database', useValue: { onModuleDestroy: () => events.push('destroyed') } },
    ];
    const app = await fleet.start({ providers }, { drain: true, drainTimeoutMs: 2_000 });
    const mails = app.get(Conclave).queue('mails');
    void mails.work(send);
    await mails.enqueue(1);
    await world.settle();
    fleet.logged.length = 0;
    await world.run(app.close());
    expect(events).toEqual(['cleaned up', 'destroyed']);
    expect(fleet.logged).toEqual([expect.stringMatching(mentioning('mails', 2_000))]);
  });

  it('aborts a job in another namespace at the timeout too', async () => {
    const events: string[] = [];
    const providers = [
      { provide: 'database', useValue: { onModuleDestroy: () => events.push('destroyed') } },
    ];
    const app = await fleet.start({ providers }, { drain: true, drainTimeoutMs: 2_000 });
    const mails = app.get(Conclave).inNamespace('tenant').queue('mails');
    void mails.work(({ signal }) => once(signal, 'abort').then(() => events.push('aborted')));
    await mails.enqueue(1);
    await world.settle();
    await world.run(app.close());
    expect(events).toEqual(['aborted', 'destroyed']);
    expect(fleet.logged).toContainEqual(expect.stringMatching(mentioning('mails', 2_000)));
  });

  it('does not abort short locked calls that keep arriving until the server closes', async () => {
    const Orders = service([Locked((id: number) => `orders/${id}`)], async () => {
      await fleet.pause(700);
      return currentHold().signal.aborted;
    });
    const calls: Promise<unknown>[] = [];
    let isListening = true;
    const closeServer = (): Promise<unknown> => {
      isListening = false;
      return Promise.all(calls);
    };
    const providers = [Orders, { provide: 'server', useValue: { beforeApplicationShutdown: closeServer } }];
    const app = await fleet.start({ providers }, { drain: true, drainTimeoutMs: 2_000 });
    const serve = async (): Promise<void> => {
      while (isListening) {
        calls.push(app.get(Orders).run(calls.length));
        await fleet.pause(300);
      }
    };
    fleet.logged.length = 0;
    await world.run(Promise.all([serve(), app.close()]), { limitMs: 3_000 });
    expect(await Promise.all(calls)).not.toContain(true);
    expect(fleet.logged).toEqual([]);
  });

  it('logs the error of a job that fails while it drains', async () => {
    const Mails = service([Processor('mails')], async ({ stopping }: Delivery) => {
      await once(stopping, 'abort');
      throw new Error('no mail server');
    });
    const app = await fleet.start({ providers: [Mails] }, { drain: true });
    await app.get(Conclave).queue('mails').enqueue(1);
    await world.settle();
    fleet.logged.length = 0;
    await world.run(app.close());
    expect(fleet.logged).toEqual([expect.stringContaining('no mail server')]);
  });
}

function openHolds(drain: boolean | undefined): void {
  /** Closes an application that holds a mutex. @returns the events, each with its time */
  async function closeWhileHeld(
    use: (hold: Hold, conclave: Conclave) => unknown,
    onHook?: (hold: Hold) => void,
  ) {
    const events: string[] = [];
    const record = (event: string): void => void events.push(`${event} at ${world.now()}`);
    const hooks = {
      onApplicationShutdown() {
        record('hook');
        onHook?.(hold);
      },
    };
    const app = await fleet.start({ providers: [{ provide: 'database', useValue: hooks }] }, { drain });
    const other = (await fleet.start({})).get(Conclave);
    const hold = await app.get(Conclave).mutex('m').acquire();
    hold.signal.addEventListener('abort', () => record('aborted'));
    const next = other.mutex('m').run(() => record('successor'));
    await world.run(Promise.all([use(hold, app.get(Conclave)), app.close(), next]));
    return [...events];
  }

  // client.md: nestjs-shutdown-timing
  it('is awaited after the hooks, while its code can use the client', async () => {
    const events = await closeWhileHeld(async (hold, conclave) => {
      await fleet.pause(2_000);
      await conclave.counter('credits').add(1);
      await hold.release();
    });
    expect(events).toEqual(['hook at 0', 'successor at 2000']);
  });

  it('delays nothing if a hook releases it', async () => {
    const release = (hold: Hold): void => void hold.release();
    expect((await closeWhileHeld(() => {}, release)).at(-1)).toBe('successor at 0');
    expect(world.now()).toBe(0);
  });

  it('delays nothing if it is released when stopping aborts', async () => {
    const events = await closeWhileHeld((hold) => once(hold.stopping, 'abort').then(() => hold.release()));
    expect(events.toSorted()).toEqual(['hook at 0', 'successor at 0']);
  });

  it('is named and aborted at the timeout, and released 5 s later', async () => {
    const warnings = collectWarnings();
    expect(await closeWhileHeld(() => {})).toEqual(['hook at 0', 'aborted at 10000', 'successor at 15000']);
    expect(warnings).toEqual([expect.stringContaining('mutex "m"')]);
  });

  it('still gets 5 s if the hooks have used up the drain', async () => {
    collectWarnings();
    const hooks = { onModuleDestroy: () => fleet.pause(3_000) };
    const providers = [{ provide: 'database', useValue: hooks }];
    const app = await fleet.start({ providers }, { drain, drainTimeoutMs: 1_000 });
    const hold = await app.get(Conclave).mutex('m').acquire();
    const cleanup = once(hold.signal, 'abort').then(async () => {
      await using _ = hold;
      await fleet.pause(4_000);
      return hold.isHeld();
    });
    expect(await world.run(Promise.all([cleanup, app.close()]))).toEqual([true, undefined]);
    expect(world.now()).toBe(7_000);
  });
}

function locked(): void {
  it('serializes calls for the same name across replicas and gives each call its own hold', async () => {
    const Orders = service([Locked((...ids: string[]) => (ids.length === 1 ? ids[0]! : ids))], async () => {
      await fleet.pause(1_000);
      return { at: world.now(), token: currentHold().fencingToken };
    });
    const [a, b] = [(await start(Orders)).get(Orders), (await start(Orders)).get(Orders)];
    const calls = [];
    for (const [replica, ...ids] of [
      [a, '1'],
      [b, '2'],
      [b, '1'],
      [a, '2', '1'],
    ] as const) {
      calls.push(replica.run(...ids));
      await world.settle();
    }
    const outcomes = (await world.run(Promise.all(calls))) as { at: number; token: bigint }[];
    expect(outcomes.map(({ at }) => at)).toEqual([1_000, 1_000, 2_000, 3_000]);
    expect(new Set(outcomes.map(({ token }) => token)).size).toBe(4);
    expect(currentHold).toThrow(mentioning('currentHold', '@Locked'));
  });

  it('gives up after timeoutMs and propagates errors from the method', async () => {
    const Orders = service([Locked('orders', { timeoutMs: 100 })], () =>
      Promise.reject(new Error('declined')),
    );
    const app = await start(Orders);
    await expect(app.get(Orders).run()).rejects.toThrow('declined');
    await app.get(Conclave).mutex('orders').acquire();
    await expect(world.run(app.get(Orders).run())).rejects.toMatchObject({ name: 'WaitTimeoutError' });
  });

  it('loses the lock after maxHoldMs', async () => {
    const Orders = service(
      [Locked('orders', { maxHoldMs: 100 })],
      () => new Promise((resolve) => currentHold().signal.addEventListener('abort', resolve)),
    );
    const app = await start(Orders);
    await expect(world.run(app.get(Orders).run())).rejects.toThrow(mentioning('maxHoldMs', 100));
  });

  it.each([false, true])('frees a call that hangs after maxHoldMs (drain: %s)', async (drain) => {
    const references: WeakRef<object>[] = [];
    const Orders = service([Locked('orders', { maxHoldMs: 1_000 })], () => {
      references.push(new WeakRef(currentHold()));
      return new Promise(() => {});
    });
    const app = await fleet.start({ providers: [Orders] }, { drain });
    void app.get(Orders).run();

    await world.advance(120_000);

    expect([references.length, await countSurvivors(references)]).toEqual([1, 0]);
  });

  it('uses the connection of its own application, however it is provided', async () => {
    const Orders = service([Locked('orders')], () => currentHold().key);
    const providers = [
      { provide: 'request', useClass: Orders, scope: Scope.REQUEST },
      { provide: 'transient', useClass: Orders, scope: Scope.TRANSIENT },
      { provide: 'subclass', useClass: class extends Orders {} },
      { provide: 'factory', useFactory: () => new Orders() },
    ];
    const app = await fleet.start({ providers }, { namespace: 'first' });
    await fleet.start({ providers }, { namespace: 'second' });
    for (const { provide } of providers)
      expect(await (await app.resolve<Service>(provide)).run()).toMatch('first/');
  });

  it.each(['above', 'below'])('works %s @Cron, @Processor and a wrapping decorator', async (position) => {
    const wrap: MethodDecorator = (_target, _key, descriptor: PropertyDescriptor) => {
      descriptor.value = new Proxy(descriptor.value as object, {});
    };
    const keys: string[] = [];
    const providers = [
      [Cron('0 0 29 2 *', { name: 'report', disabled: true })],
      [wrap, Processor('mails')],
    ].map((others) =>
      service(position === 'above' ? [Locked('orders'), ...others] : [...others, Locked('orders')], () =>
        keys.push(currentHold().key),
      ),
    );
    const app = await fleet.start({ imports: [ScheduleModule.forRoot()], providers });
    await app.get(SchedulerRegistry).getCronJob('report').fireOnTick();
    await app.get(Conclave).queue('mails').enqueue(1);
    await world.advance(1_000);
    expect(keys).toEqual([expect.stringContaining('orders'), expect.stringContaining('orders')]);
  });
}

function handlers(): void {
  it('run as leader in one replica, and in the next replica after the first closes', async () => {
    const lead = vi.fn(({ signal }: Leadership) => once(signal, 'abort'));
    const Leader = service([OnLeader('scheduler')], lead);
    const first = await start(Leader);
    await start(Leader);
    expect(lead).toHaveBeenCalledTimes(1);
    await world.run(first.close(), { limitMs: 1 });
    expect(lead).toHaveBeenCalledTimes(2);
  });

  it('are inherited, receive validated values, and are retried after their errors are logged', async () => {
    const Base = service(
      [Processor('mails', { queue: { schema: z.string().trim() } })],
      ({ attempt, value }: Delivery) => {
        if (attempt === 1) throw new Error('no mail server');
        return value;
      },
    );
    class Mails extends Base {}
    const mails = (await start(Mails, { provide: 'alias', useExisting: Mails })).get(Conclave).queue('mails');
    await mails.enqueue(' hello ', { id: 'a' });
    expect(await world.run(mails.waitFor('a'))).toMatchObject({ result: 'hello' });
    expect(fleet.logged).toContainEqual(
      expect.stringMatching(mentioning('@Processor("mails")', 'Orders.run', 'job a', 'no mail server')),
    );
  });

  it.each([
    [{}, 'job a, group acme: '],
    [{ types: { mail: jobType() } }, 'job a, group acme, type mail: '],
  ])('log the group and declared type of a failed job, with %j', async (queue, text) => {
    const Mails = service([Processor('mails', { queue })], () => Promise.reject(new Error('no')));
    const mails = (await start(Mails)).get(Conclave).queue('mails');
    await mails.enqueue({ type: 'mail' }, { id: 'a', group: 'acme' });
    await world.advance(1_000);
    expect(fleet.logged).toContainEqual(expect.stringContaining(text));
  });

  it('record their jobs with keepRecent', async () => {
    const Mails = service([Processor('mails', { queue: { keepRecent: 5 } })], () => 'sent');
    const Report = service([CronOnce('report', { everyMs: 1_000 }, { keepRecent: 5 })], () => 'written');
    const conclave = (await start(Mails, Report)).get(Conclave);
    await conclave.queue('mails').enqueue(1);
    await world.advance(1_500);

    const results = [];
    for await (const name of conclave.queues())
      results.push((await conclave.queue(name).recent()).jobs.map(({ result }) => result));
    expect(results).toEqual([['written'], ['sent']]);
  });

  it('obey groupRate, and the limits that the injected Conclave stores', async () => {
    const run = vi.fn(({ group }: Delivery) => group);
    const Mails = service([Processor('mails', { queue: { groupRate: { max: 1, perMs: 60_000 } } })], run);
    const mails = (await start(Mails)).get(Conclave).queue('mails');
    await mails.enqueueAll(['a', 'b'].map((id) => ({ id, value: 0, group: 'acme' })));
    await world.advance(5_000);
    expect(run).toHaveBeenCalledTimes(1);

    await mails.setLimits({ group: 'acme', rate: { max: 2, perMs: 60_000 } });
    await world.advance(1_000);
    expect(await mails.get('b')).toMatchObject({ result: 'acme' });
  });

  it('warn once of queue options that apply only to enqueue', async () => {
    const warnings = collectWarnings();
    const Invoices = service([
      Processor('invoices', { queue: { attempts: 7, backoff: { minMs: 50 }, maxSize: 9, reuseId: true } }),
    ]);
    await start(Invoices, service([Processor('mails', { queue: { timeoutMs: 5_000 } })]));
    await start(Invoices);
    expect(warnings).toEqual([
      expect.stringMatching(mentioning('@Processor("invoices")', 'maxSize: 9', 'reuseId')),
    ]);
    expect(warnings.join()).not.toMatch(/attempts|backoff/);
  });

  it.each([
    ['@Processor', () => Processor('mails')],
    ['@OnLeader', () => OnLeader('scheduler')],
    ['@CronOnce', () => CronOnce('report', { everyMs: 10_000 })],
  ])('log the error of a %s method once, and its permanent stop once', async (kind, decorator) => {
    const warnings = collectWarnings();
    const body = vi.fn().mockRejectedValueOnce(new Error('out of paper'));
    const conclave = (await start(service([decorator(), Locked('printer')], body))).get(Conclave);
    await conclave.queue('mails').enqueue(1);
    await world.advance(15_000);
    await world.run(conclave.close());
    await world.settle();
    expect(fleet.logged.filter((line) => !line.includes('does not run'))).toEqual([
      expect.stringMatching(mentioning(kind, 'out of paper')),
      expect.stringMatching(mentioning(kind, 'has stopped')),
    ]);
    expect(warnings).toEqual([]);
  });

  it("start once if the hooks are called twice, as a microservice's init() does", async () => {
    const send = vi.fn(() => fleet.pause(1_000));
    const app = await start(service([Processor('mails')], send));
    await app.get<OnApplicationBootstrap>(handlerHooks).onApplicationBootstrap();
    await app
      .get(Conclave)
      .queue('mails')
      .enqueueAll([{ value: 1 }, { value: 2 }]);
    await world.advance(500);
    expect(send).toHaveBeenCalledTimes(1);
  });

  it('do not start if their job was lost while they waited for their lock', async () => {
    const attempts: number[] = [];
    const Mails = service([Processor('mails'), Locked('smtp')], ({ attempt }: Delivery) =>
      attempts.push(attempt),
    );
    const conclave = (await start(Mails)).get(Conclave);
    const hold = await conclave.mutex('smtp').acquire();
    const mails = conclave.queue('mails');
    await mails.enqueue(1, { id: 'a', timeoutMs: 1_000 });
    await world.advance(1_001);
    await hold.release();
    await world.run(mails.waitFor('a'));
    expect(attempts).toEqual([2]);
  });

  it.each([false, true, undefined])(
    'stop waiting for their lock on shutdown without using up an attempt (drain: %s)',
    async (drain) => {
      const other = (await start()).get(Conclave);
      await other.mutex('smtp').acquire();
      await other.queue('mails').enqueue(1);
      const providers = [service([Locked('smtp'), Processor('mails'), OnLeader('sender')])];
      const app = await fleet.start({ providers }, { drain });
      fleet.logged.length = 0;
      await world.run(app.close(), { limitMs: 100 });
      expect((await other.queue('mails').receive({ timeoutMs: 0 })).attempt).toBe(1);
      expect(fleet.logged).toEqual([]);
    },
  );

  it('do not run with runHandlers: false', async () => {
    const lead = vi.fn();
    await fleet.start({ providers: [service([OnLeader('scheduler')], lead)] }, { runHandlers: false });
    await world.advance(1_000);
    expect(lead).not.toHaveBeenCalled();
  });
}

function cronOnce(): void {
  let runs: string[];
  beforeEach(() => void (runs = []));
  const every = (everyMs: number, name: string, label = name): Provider =>
    service([CronOnce(name, { everyMs })], () => runs.push(label));
  const runsWithin = async (ms: number): Promise<string[]> => {
    runs = [];
    await world.advance(ms);
    return runs.toSorted();
  };

  it('runs each occurrence once per application', async () => {
    for (const application of ['shop', 'shop', 'blog', 'shop'])
      await fleet.start({ providers: [every(10_000, 'report', application)] }, { application });
    expect(await runsWithin(25_000)).toEqual(['blog', 'blog', 'shop', 'shop']);
  });

  it('passes the name and the occurrence to the method', async () => {
    const jobs: unknown[] = [];
    await start(service([CronOnce('report', '14 22-6 * * Tuesday')], (job) => jobs.push(job)));
    await world.advance(60_000);
    expect(jobs).toMatchObject([{ schedule: 'report', scheduledAt: new Date('2023-11-14T22:14Z') }]);
  });

  it('handles a deploy that adds one job and removes another, even if an old replica starts last', async () => {
    const fresh = await start(every(10_000, 'kept'), every(10_000, 'added'));
    const old = await start(every(10_000, 'kept'), every(10_000, 'removed'));
    expect(await runsWithin(15_000)).toEqual(['added', 'kept', 'removed']);
    await world.run(old.close());
    expect(await runsWithin(10_000)).toEqual(['added', 'kept']);
    await expect(fresh.get(Conclave).queue('cron/shop/removed').schedules()).resolves.toHaveLength(1);
  });

  it('warns once of a removed job after its last replica has stopped, and only in its own application', async () => {
    const warnings = (): string[] => fleet.logged.filter((line) => line.includes('unschedule'));
    const other = await fleet.start({ providers: [every(10_000, 'digest')] }, { application: 'shop2' });
    await world.run(other.close());
    const old = await start(every(10_000, 'kept'), every(10_000, 'old report'));
    const fresh = await start(every(10_000, 'kept'));
    await world.advance(90_000);
    expect(warnings()).toEqual([]);

    await world.run(old.close());
    await world.advance(180_000);
    const command = "conclave queue unschedule 'cron/shop/old report' 'old report' --namespace conclave";
    expect(warnings()).toEqual([expect.stringContaining(command)]);

    await start();
    expect(warnings()).toHaveLength(2);
    expect(await fresh.get(Conclave).queue('cron/shop/old report').unschedule('old report')).toBe(true);
    await start();
    expect(warnings()).toHaveLength(2);
  });

  it('converges on the timing of the remaining replicas', async () => {
    await start(every(10_000, 'report'));
    await world.run((await start(every(3_600_000, 'report'))).close());
    await world.advance(60_000);
    expect(await runsWithin(25_000)).toHaveLength(2);
  });

  it('accepts every CronExpression', async () => {
    const queue = (await start()).get(Conclave).queue('q');
    const rejected: string[] = [];
    for (const cron of Object.values(CronExpression))
      await queue.schedule('s', { cron }, null).catch(() => rejected.push(cron));
    expect(rejected).toEqual([]);
  });
}

function mistakes(): void {
  const method = { value: () => {} };
  it.each<[string, () => unknown]>([
    ['Fleet', () => (Processor('a') as ClassDecorator)(Fleet)],
    ['static', () => OnLeader('a')(Fleet, 'run', method)],
    ['accessor', () => OnLeader('a')({}, 'run', { get: () => 1 })],
    ['experimentalDecorators', () => Processor('a')(method.value, { kind: 'method' } as never, {})],
    ['maxHoldMs', () => service([Locked('a', { maxHoldMs: '1s' } as object)])],
    ['"timeout"', () => service([Locked('a', { timeout: 1 } as object)])],
    ['array', () => service([Locked('a'), Locked('b')])],
    ['@Processor', () => Processor('')],
    ['priority', () => OnLeader('a', { priority: NaN })],
    ['@CronOnce', () => CronOnce('0 3 * * *', undefined as never)],
  ])('throws a TypeError that mentions %s when the class is loaded', (part, load) => {
    expect(load).toThrow(TypeError);
    expect(load).toThrow(part);
  });

  const mails = (): ReturnType<typeof service> => service([Processor('mails')]);
  it.each<[string, () => Promise<unknown>]>([
    ['ConclaveModule.forRoot()', () => fleet.startBare({ providers: [mails()] })],
    ['twice', () => fleet.start({ imports: [ConclaveModule.forRoot('memory:')] })],
    ['request-scoped', () => start({ provide: 'a', useClass: mails(), scope: Scope.REQUEST })],
    ['transient', () => start({ provide: 'a', useClass: mails(), scope: Scope.TRANSIENT })],
    ['@Processor("mails")', () => start(mails(), mails())],
    ['@CronOnce', () => start(service([OnLeader('a'), Cron('0 3 * * *')]))],
    ['concurrency', () => start(service([Processor('a', { concurrency: 0 })]))],
    ['"nightly"', () => start(service([CronOnce('a', 'nightly')]))],
    [
      'application:',
      () => fleet.start({ providers: [service([CronOnce('a', '@daily')])] }, { application: undefined }),
    ],
    [
      'Orders.run',
      async () => (await start()).get(LazyModuleLoader).load(() => moduleOf({ providers: [mails()] })),
    ],
  ])('fails the startup with an error that mentions %s', (message, start) =>
    expect(start()).rejects.toThrow(message),
  );

  it('warns if no module provides its class', async () => {
    service([Processor('forgotten')]);
    await start(service([Processor('provided')]));
    expect(fleet.logged.join()).toMatch(mentioning('@Processor("forgotten")', 'Orders.run'));
    expect(fleet.logged.join()).not.toMatch('"provided"');
  });

  it('rejects a call that has no connection or no lock name, or that returns an Observable', async () => {
    const Orders = service([Locked((name: string) => name)], () => of(1));
    const orders = (await start(Orders)).get(Orders);
    await expect(new Orders().run('a')).rejects.toThrow(mentioning('Orders.run', 'onModuleInit'));
    await expect(orders.run()).rejects.toThrow(mentioning('Orders.run', 'undefined'));
    await expect(orders.run('a')).rejects.toThrow(mentioning('Orders.run', 'Observable'));
  });
}
