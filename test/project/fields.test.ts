import { expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import * as api from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

interface Flags {
  readonly dark: boolean;
}

const schema = z.object({ port: z.string().transform(Number) });

/** Each field's type is named after the method that returns it. `npm run check` verifies the types. */
class Service {
  readonly mutex: api.Mutex;
  readonly rwLock: api.RwLock;
  readonly semaphore: api.Semaphore;
  readonly multiLock: api.MultiLock;
  readonly election: api.Election;
  readonly gate: api.Gate;
  readonly doubleBarrier: api.DoubleBarrier;
  readonly cyclicBarrier: api.CyclicBarrier;
  readonly latch: api.Latch;
  readonly group: api.Group;
  readonly config: api.Config<Flags>;
  readonly settings: api.Settings<number>;
  readonly counter: api.Counter;
  readonly rateLimiter: api.RateLimiter;
  readonly ids: api.Ids;
  readonly queue: api.Queue<Flags>;

  constructor(conclave: api.Conclave) {
    this.mutex = conclave.mutex('a');
    this.rwLock = conclave.rwLock('a');
    this.semaphore = conclave.semaphore('a', { limit: 1 });
    this.multiLock = conclave.multiLock(['a']);
    this.election = conclave.election('a');
    this.gate = conclave.gate('a');
    this.doubleBarrier = conclave.doubleBarrier('a', { parties: 1 });
    this.cyclicBarrier = conclave.cyclicBarrier('a', { parties: 1 });
    this.latch = conclave.latch('a', { count: 1 });
    this.group = conclave.group('a');
    this.config = conclave.config<Flags>('a');
    this.settings = conclave.settings<number>('a');
    this.counter = conclave.counter('a');
    this.rateLimiter = conclave.rateLimiter('a', { max: 1, perMs: 1_000 });
    this.ids = conclave.ids('a');
    this.queue = conclave.queue<Flags>('a');
  }
}

it('the result of every factory method has a type of the same name, such as `config: Config<Flags>`', async () => {
  await using conclave = await api.connect('memory:');
  const service = new Service(conclave);
  const factories = Object.getOwnPropertyNames(Object.getPrototypeOf(api.Conclave.prototype));
  const others = ['constructor', 'queues', 'atomically', 'once', 'resetOnce'];
  expect(Object.keys(service).sort()).toEqual(factories.filter((name) => !others.includes(name)).sort());

  const flags: api.Config<Flags> = conclave.config('flags');
  const checked: api.Config<typeof schema> = conclave.config('checked', { schema });
  const limits: api.Settings<typeof schema> = conclave.settings('limits', { schema });
  expectTypeOf(flags).toEqualTypeOf<api.LiveValue<Flags>>();
  expectTypeOf(checked).toEqualTypeOf<api.LiveValue<{ port: number }, { port: string }>>();
  expectTypeOf(limits).toEqualTypeOf<api.LiveSettings<{ port: number }, { port: string }>>();
});
