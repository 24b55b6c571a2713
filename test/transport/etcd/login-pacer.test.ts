import { expect, it, vi } from 'vitest';
import { TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { LoginPacer } from '../../../src/transport/etcd/login-pacer.js';

const succeed = () => Promise.resolve('token');
const fail = () => Promise.reject(new Error('no leader'));
const hang = () => new Promise<string>(() => {});
const badGateway = () => Promise.reject(new TransportError('unavailable', 'HTTP status 502'));
const rejectWith = (text: string) => () =>
  Promise.reject(new TransportError('invalid-argument', `etcdserver: ${text}`));
const healthy = { connect: succeed, probe: rejectWith('user name is empty'), logIn: succeed };

it('1,000 clients that log in together recover on a member that hashes 50 passwords per second', async () => {
  await using world = await World.open({ trace: false });
  const waiting = new Set(Array.from({ length: 1_000 }, () => new LoginPacer(world.peer().runtime)));
  const timeoutMs = 5_000;
  let busyUntil = 0;
  const logIn = () => {
    busyUntil = Math.max(busyUntil, world.now()) + 20;
    return busyUntil - world.now() < timeoutMs ? succeed() : hang();
  };
  while (world.now() < 180_000) {
    for (const pacer of waiting)
      pacer.send('a', { ...healthy, logIn }).then(
        () => waiting.delete(pacer),
        () => {},
      );
    await world.advance(timeoutMs);
  }
  expect(waiting.size).toBe(0);
});

it.each([
  ['one lost login', 'a', 1, { logIn: hang }],
  ['lost logins to another member', 'b', 5, { logIn: hang }],
  ['failed connections', 'a', 5, { connect: fail, logIn: hang }],
  ['error responses', 'a', 5, { logIn: fail }],
  ['a freeze behind a proxy', 'a', 5, { probe: hang, logIn: hang }],
  ['probes that only a proxy responded to', 'a', 5, { probe: badGateway, logIn: hang }],
])('a login is not delayed after %s', async (_, endpoint, count, faults) => {
  await using world = await World.open();
  const pacer = new LoginPacer(world.peer().runtime);
  for (let i = 0; i < count; i++) {
    pacer.send(endpoint, { ...healthy, ...faults }).catch(() => {});
    await world.advance(1);
  }
  const logIn = vi.fn(succeed);
  await pacer.send('a', { ...healthy, logIn });
  expect(logIn).toHaveBeenCalledOnce();
});

it('a token is shared only for a while after a lost login, and only until it is rejected', async () => {
  await using world = await World.open();
  const pacer = new LoginPacer(world.peer().runtime);
  let logins = 0;
  const logIn = () => pacer.send('a', { ...healthy, logIn: () => Promise.resolve(String(++logins)) });
  const twice = async () => [await logIn(), await logIn()];
  expect(await twice()).toEqual(['1', '2']);
  void pacer.send('a', { ...healthy, logIn: hang });
  await world.advance(5_000);
  expect(await twice()).toEqual(['3', '3']);
  pacer.discardTokens('2');
  expect(await logIn()).toBe('3');
  pacer.discardTokens('3');
  expect(await twice()).toEqual(['4', '4']);
  await world.advance(120_000);
  expect(await twice()).toEqual(['5', '6']);
});

it('the previous token is used during a backoff, but not after it or after the password was rejected', async () => {
  await using world = await World.open();
  const pacer = new LoginPacer(world.peer().runtime);
  const send = (logIn: () => Promise<string>) => pacer.send('a', { ...healthy, logIn });
  await send(() => Promise.resolve('previous'));
  void send(hang);
  void send(hang);
  await world.advance(1);
  expect(await send(succeed)).toBe('previous');

  await world.advance(10_000);
  await expect(send(rejectWith('invalid user ID or password'))).rejects.toThrow('password');
  void send(hang);
  await world.advance(1);
  await expect(send(succeed)).rejects.toMatchObject({ status: 'aborted', neverSent: true });
});
