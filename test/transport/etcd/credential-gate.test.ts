import { expect, it } from 'vitest';
import { Reporter } from '../../../src/base/reporter.js';
import { TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { CredentialGate, loginCheck } from '../../../src/transport/etcd/credential-gate.js';
import { collectWarnings } from '../../support/warnings.js';

const rejection = new TransportError('invalid-argument', 'etcdserver: invalid user ID or password');

function clientOf(world: World, source: 'function' | 'fixed' = 'function') {
  const gate = new CredentialGate(
    { runtime: world.peer().runtime, reporter: new Reporter() },
    loginCheck,
    source,
  );
  const logins: number[] = [];
  /** Resolves with the error, if any. */
  const logIn = (password: string, response?: TransportError, endpoint = 'a'): Promise<unknown> =>
    gate
      .attempt(endpoint, password, () => {
        logins.push(world.now());
        return response ? Promise.reject(response) : Promise.resolve();
      })
      .catch((error: unknown) => error);
  return { logins, logIn };
}

it.each([
  ['rejects', rejection],
  ['times out', new TransportError('unavailable', 'timed out')],
])('1,000 clients with an old password settle below 25 logins per second if etcd %s', async (_, later) => {
  await using world = await World.open({ trace: false });
  const clients = Array.from({ length: 1_000 }, () => clientOf(world));
  for (let second = 0; second < 300; second++) {
    await Promise.all(
      clients.map(({ logIn }) => logIn('old', second < 3 ? rejection : later, `member-${second % 3}`)),
    );
    await world.advance(1_000);
  }
  const times = clients.flatMap(({ logins }) => logins);
  expect(times.filter((at) => at < 60_000).length).toBeLessThan(8_000);
  const perSecond = times.filter((at) => at >= 60_000).length / 240;
  expect(perSecond).toBeGreaterThan(15);
  expect(perSecond).toBeLessThan(25);
});

it('tries a new password, or another member, without delay', async () => {
  collectWarnings();
  await using world = await World.open({ trace: false });
  const { logIn } = clientOf(world);
  await logIn('old', rejection);
  expect(await logIn('old')).toBeInstanceOf(TransportError);
  expect(await logIn('new')).toBeUndefined();
  await logIn('new', rejection);
  expect(await logIn('new', undefined, 'b')).toBeUndefined();
});

it.each([
  ['function', true, true],
  ['function', false, undefined],
  ['fixed', true, undefined],
] as const)(
  'a %s password that has worked (%s) is rejected temporarily: %s',
  async (source, hasWorked, expected) => {
    const warnings = collectWarnings();
    await using world = await World.open({ trace: false });
    const { logIn } = clientOf(world, source);
    if (hasWorked) await logIn('s3cret');
    await logIn('s3cret', rejection);
    await world.advance(60_000);
    expect(((await logIn('s3cret', rejection)) as TransportError).isTemporary).toBe(expected);
    expect(warnings).toHaveLength(hasWorked ? 1 : 0);
    expect(warnings.join()).not.toContain('s3cret');
  },
);
