import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Conclave, type Membership, prefix } from '../../../src/index.js';
import { TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

let world: World;
let client: Conclave;
let member: Membership;

beforeEach(async () => {
  world = await World.open();
  client = await world.client();
  member = await client.group('g').join('first', { id: 'a' });
});

afterEach(() => world[Symbol.asyncDispose]());

const values = async (): Promise<string[]> =>
  (await client.group('g').members()).members.map(({ value }) => value);

const large = 'x'.repeat(5_000);

/** Makes etcd reject `large`, as it would with a low `--max-request-bytes`. */
function lowerRequestLimit(): void {
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  const isLarge = ({ then }: RequestTo<'txn'>): boolean =>
    then.some((op) => op.kind === 'put' && op.value.length > large.length);
  engine.execute = ((method, request) => {
    if (method === 'txn' && isLarge(request as RequestTo<'txn'>))
      throw new TransportError('invalid-argument', 'etcdserver: request is too large');
    return execute(method, request);
  }) satisfies typeof engine.execute;
}

it('a value above the size limit is rejected before any request', async () => {
  const sent = world.calls(client).length;
  // Escaping doubles the size of these.
  const quotes = '"'.repeat(800_000);
  const validate = (value: unknown): { value: unknown } => ({ value });
  const typed = client.group('typed', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
  for (const call of [member.update(quotes), client.group('g').join(quotes), typed.join(quotes)].map(outcome))
    expect(await call).toBeInstanceOf(RangeError);
  expect(world.calls(client)).toHaveLength(sent);
});

// guarantees.md: rejected-update
describe('an update that etcd rejects', () => {
  beforeEach(lowerRequestLimit);

  it('is not used for the next registration', async () => {
    await member.update('second');
    expect(await outcome(member.update(large))).toMatchObject({ code: 'INVALID_REQUEST' });
    await world.expireSession(client);
    await world.advance(2_000);
    expect(await values()).toEqual(['second']);
  });

  it('does not fail an earlier update that shared its write', async () => {
    const results = await Promise.all([member.update('second'), member.update(large)].map(outcome));
    expect(results).toMatchObject([undefined, { code: 'INVALID_REQUEST' }]);
    expect(await values()).toEqual(['second']);
  });

  it('does not end a membership that is registering again', async () => {
    await world.expireSession(client);
    await world.settle();
    const updating = outcome(member.update(large));
    await world.advance(2_000);
    expect(await updating).toMatchObject({ code: 'INVALID_REQUEST' });
    expect([await values(), member.signal.aborted]).toEqual([['first'], false]);
  });
});

// guarantees.md: group-keys-deleted
it('an update registers the member again if an operator deleted its key', async () => {
  await world.store.remove(prefix('conclave/group/'));
  await world.run(member.update('second'), { limitMs: 1_000 });
  expect(await values()).toEqual(['second']);
});

it('leave() resolves while the client is closing', async () => {
  const closing = client.close();
  await world.run(member.leave());
  await world.run(closing);
});
