import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Conclave, Mutex } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

const options = { owner: 'run-7', ttlMs: 10_000 };

describe.each(releasesSince())('%s beside reservations', (commit, release) => {
  let world: World;
  let released: Conclave;
  let mutex: Mutex;

  beforeEach(async () => {
    world = await World.open({ trace: false });
    const { transport, runtime } = world.peer();
    released = libraryOf(commit).open(transport, { runtime });
    mutex = (await world.client()).mutex('m');
  });
  afterEach(async () => {
    await world.run(released.close());
    await world[Symbol.asyncDispose]();
  });

  it('excludes a reservation, and is excluded by one', async () => {
    const hold = await world.run(released.mutex('m').acquire());
    expect(await mutex.tryReserve(options)).toBeUndefined();
    expect(await mutex.unreserve('run-7')).toBe(false);
    await world.run(hold.release());

    expect((await mutex.tryReserve(options))?.fencingToken).toBeGreaterThan(hold.fencingToken);
    expect(await world.run(released.mutex('m').tryAcquire())).toBeUndefined();
  });

  it.each(['unreserve', 'expiry'])('waits through an extension, and is woken by %s', async (end) => {
    const reservation = await mutex.tryReserve(options);
    const section = vi.fn<() => void>();
    const running = released.mutex('m').run(section);
    await world.advance(8_000);
    expect(await mutex.tryReserve(options)).toEqual(reservation);
    await world.advance(9_000);
    expect(section).not.toHaveBeenCalled();

    if (end === 'unreserve') await mutex.unreserve('run-7');
    await world.advance(end === 'unreserve' ? 100 : 2_000);

    expect(section).toHaveBeenCalledOnce();
    await running;
  });

  it('inspects, lists and force-releases a reservation', async () => {
    const { key, fencingToken } = (await mutex.tryReserve(options))!;
    await mutex.tryReserve(options);
    // Earlier releases treat it as the ticket of another program.
    const holder = { key, fencingToken, ...(release.isAtLeast('12a7474') && { owner: 'run-7' }) };
    const reason = { reason: 'abandoned' };

    expect(await released.mutex('m').inspect()).toMatchObject({ holder });
    const entries = [];
    for await (const entry of released.list()) entries.push(entry);
    expect(entries).toMatchObject([{ name: 'm', holders: [holder] }]);
    await expect(released.requestRelease('mutex', 'm', reason)).rejects.toMatchObject({
      code: 'UNSUPPORTED',
    });
    expect(await world.run(released.forceRelease('mutex', 'm', reason))).toEqual(holder);
    expect(await mutex.tryReserve({ ...options, fencingToken })).toBeUndefined();
  });

  if (release.isAtLeast('12a7474')) {
    it('extends and ends a reservation, and the reverse, without leaving outdated times', async () => {
      const old = released.mutex('m');
      const reservation = (await mutex.tryReserve(options))!;
      expect(await world.run(old.tryReserve(options))).toEqual(reservation);
      expect((await mutex.inspect()).holder).toEqual({ ...reservation, owner: 'run-7' });

      expect(await mutex.tryReserve(options)).toEqual(reservation);

      const reservedUntil = expect.any(String) as string;
      expect((await mutex.inspect()).holder).toEqual({ ...reservation, owner: 'run-7', reservedUntil });
      expect(await world.run(old.unreserve('run-7'))).toBe(true);
      await world.run(old.tryReserve(options));
      expect(await mutex.unreserve('run-7')).toBe(true);
    });
  }

  if (release.entryPoints.has('conclave/ui'))
    it('counts one holder, one session and no problem in its dashboard', async () => {
      await mutex.tryReserve(options);
      await using ui = release.load('conclave/ui').createUi(released);
      const metrics = await (await world.run(ui.fetch(new Request('http://localhost/metrics')))).text();
      expect(metrics).toMatch(/^conclave_lock_holders\{.*"mutex".*\} 1$/m);
      expect(metrics).toMatch(/^conclave_sessions\{.*\} 1$/m);
      expect(metrics).not.toMatch(/^conclave_problems\S* [1-9]/m);
    });
});
