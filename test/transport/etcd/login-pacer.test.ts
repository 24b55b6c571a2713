import { expect, it, vi } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { LoginPacer } from '../../../src/transport/etcd/login-pacer.js';

const succeed = () => Promise.resolve('token');
const fail = () => Promise.reject(new Error('no leader'));
const hang = () => new Promise<string>(() => {});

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
      pacer.send('a', succeed, logIn).then(
        () => waiting.delete(pacer),
        () => {},
      );
    await world.advance(timeoutMs);
  }
  expect(waiting.size).toBe(0);
});

it.each([
  ['one lost login', 'a', 1, succeed, hang],
  ['lost logins to another member', 'b', 5, succeed, hang],
  ['failed connections', 'a', 5, fail, hang],
  ['error responses', 'a', 5, succeed, fail],
])('a login is not delayed after %s', async (_, endpoint, count, connect, response) => {
  await using world = await World.open();
  const pacer = new LoginPacer(world.peer().runtime);
  for (let i = 0; i < count; i++) {
    pacer.send(endpoint, connect, response).catch(() => {});
    await world.advance(1);
  }
  const logIn = vi.fn(succeed);
  await pacer.send('a', succeed, logIn);
  expect(logIn).toHaveBeenCalledOnce();
});

it('a token is shared only for a while after a lost login, and only until it is rejected', async () => {
  await using world = await World.open();
  const pacer = new LoginPacer(world.peer().runtime);
  let logins = 0;
  const logIn = () => pacer.send('a', succeed, () => Promise.resolve(String(++logins)));
  const twice = async () => [await logIn(), await logIn()];
  expect(await twice()).toEqual(['1', '2']);
  void pacer.send('a', succeed, hang);
  await world.advance(5_000);
  expect(await twice()).toEqual(['3', '3']);
  pacer.discardTokens();
  expect(await twice()).toEqual(['4', '4']);
  await world.advance(120_000);
  expect(await twice()).toEqual(['5', '6']);
});
