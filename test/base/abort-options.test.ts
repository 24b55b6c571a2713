import { describe, expect, it } from 'vitest';
import { atomically, type Conclave, get, put, remove } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

type Call = (conclave: Conclave, options: never) => unknown;

const { signal } = new AbortController();

/** Adds an argument that the method's type does not have. */
const withExtra = <Args extends unknown[]>(args: Args, extra: unknown): Args => [...args, extra] as Args;

/** Expects a `TypeError` whose message contains all `texts`, and no request. */
async function expectRejected(
  world: World,
  client: Conclave,
  call: () => unknown,
  texts: readonly string[],
): Promise<void> {
  await world.settle();
  const before = world.calls(client).length;
  const outcome = world.run(Promise.try(call));
  for (const text of texts) await expect(outcome).rejects.toThrow(errorMatching(TypeError, text));
  await world.settle();
  expect(world.calls(client).slice(before)).toEqual([]);
}

describe.each(
  Object.entries<Call>({
    'counter.add': (c, options) => c.counter('n').add(1, options),
    'counter.get': (c, options) => c.counter('n').get(options),
    'counter.set': (c, options) => c.counter('n').set(1, options),
    'counter.compareAndSet': (c, options) => c.counter('n').compareAndSet(0, 1, options),
    'ids.next': (c, options) => c.ids('n').next(options),
    'ids.nextMany': (c, options) => c.ids('n').nextMany(2, options),
    'gate.open': (c, options) => c.gate('n').open(options),
    'latch.arrive': (c, options) => c.latch('n', { count: 2 }).arrive('a', options),
    'latch.remaining': (c, options) => c.latch('n', { count: 2 }).remaining(options),
    'latch.reset': (c, options) => c.latch('n', { count: 2 }).reset(options),
    'group.members': (c, options) => c.group('n').members(options),
    'shards.inspect': (c, options) => c.group('n').shards(2).inspect(options),
    'semaphore.resize': (c, options) => c.semaphore('n').resize(2, options),
    'election.leader': (c, options) => c.election('n').leader(options),
  }),
)('%s', (name, call) => {
  it('rejects anything but { signal } before any request', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (const [options, text] of [
      [signal, 'Pass { signal }'],
      ['text', 'must be an object, got a string;'],
      [0, 'must be an object, got 0'],
      [null, 'must be an object, got null'],
      [{ timeoutMs: 1 }, '"timeoutMs"; valid options are signal'],
      [{ abortSignal: signal }, 'Did you mean signal?'],
      [{ signal: new AbortController() }, 'signal must be an AbortSignal'],
    ] as const)
      await expectRejected(world, client, () => call(client, options as never), [name, text]);
  });
});

describe.each(
  Object.entries<Call>({
    get: (_, options) => get('k', options),
    put: (_, options) => put('k', 'v', options),
    remove: (_, options) => remove('k', options),
    'transaction.put': (c, options) => atomically(c.store, (txn) => txn.put('k', 'v', options)),
    'lease.grant': (c, options) => c.store.lease.grant(options),
  }),
)('%s, which accepts no signal,', (name, call) => {
  it('rejects a bare signal, a string and an unknown option before any request', async () => {
    await using world = await World.open();
    const client = await world.client();
    for (const [options, text] of [
      [signal, 'got an AbortSignal'],
      ['text', 'got a string'],
      [{ ttlSeconds: 5, signal }, 'unknown option'],
    ] as const)
      await expectRejected(world, client, () => call(client, options as never), [name, text]);
  });
});

it.each([[signal], ['text'], [0], [{ timeoutMs: 1 }]])(
  'a call that has no options says so for %o',
  async (extra) => {
    await using world = await World.open();
    const client = await world.client();
    const leadership = await world.run(client.election('n').campaign('a'));
    // oxlint-disable-next-line typescript/unbound-method -- they are bound, and must pass on every argument
    const { commit, proclaim } = leadership;

    for (const [name, call] of Object.entries({
      'conclave.election': () => client.election(...withExtra<[string]>(['n'], extra)),
      'conclave.gate': () => client.gate(...withExtra<[string]>(['n'], extra)),
      'conclave.counter': () => client.counter(...withExtra<[string]>(['n'], extra)),
      'hold.commit': () => commit(...withExtra<[[]]>([[]], extra)),
      'leadership.proclaim': () => proclaim(...withExtra<[string]>(['b'], extra)),
    }))
      await expectRejected(world, client, call, [name, 'it has no options']);
    await world.run(leadership.resign());
  },
);
