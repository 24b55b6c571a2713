import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../../../src/index.js';
import { fixtureForEach } from '../fixture.js';

const fixture = fixtureForEach();

function processes(...names: readonly string[]): Promise<Conclave[]> {
  return Promise.all(names.map((name) => fixture.world.client({ name })));
}

async function deadlocks(): Promise<readonly string[]> {
  await fixture.world.advance(61_000);
  const { summary, circles } = await fixture.read({ view: 'home' });
  const texts = summary.problems.flatMap(({ cause, text }) => (cause === 'deadlock' ? [text] : []));
  expect(circles.length > 0).toBe(texts.length > 0);
  return texts;
}

describe('a cycle through a semaphore', () => {
  /** Ann holds `m` and waits for permits, Ben holds permits and waits for `m`, and Cy holds one permit. */
  async function cycle({ limit = 2, held = 1, wanted = 1, ahead = 0 } = {}): Promise<Conclave> {
    const [ann, ben, cy, dan] = await processes('ann', 'ben', 'cy', 'dan');
    await ann!.mutex('m').acquire();
    await ben!.semaphore('s', { limit }).acquire({ permits: held });
    await cy!.semaphore('s', { limit }).acquire();
    if (ahead > 0) await fixture.wait(dan!.semaphore('s', { limit }).acquire({ permits: ahead }));
    await fixture.wait(ann!.semaphore('s', { limit }).acquire({ permits: wanted }));
    await fixture.wait(ben!.mutex('m').acquire());
    return cy!;
  }

  it('is no deadlock while another holder can finish', async () => {
    await cycle();
    expect(await deadlocks()).toEqual([]);
    expect(await fixture.causes()).toEqual(['lock-wait s > lock-wait m']);
  });

  it.each([
    ['suffice', { limit: 3, held: 2, wanted: 1 }, 0],
    ['do not suffice', { limit: 3, held: 2, wanted: 2 }, 1],
    ['suffice for a waiter ahead, which then finishes', { ahead: 1 }, 0],
    ['do not suffice for a waiter ahead', { ahead: 2 }, 1],
  ])('depends on whether the permits of the other holder %s', async (_, permits, count) => {
    await cycle(permits);
    expect(await deadlocks()).toHaveLength(count);
  });

  it('is a deadlock if the other holder waits for the same mutex', async () => {
    await fixture.wait((await cycle()).mutex('m').acquire());
    expect(await deadlocks()).not.toEqual([]);
  });

  it('is no deadlock if the other holder waits for a process that can finish', async () => {
    await fixture.api.mutex('other').acquire();
    await fixture.wait((await cycle()).mutex('other').acquire());
    expect(await deadlocks()).toEqual([]);
  });

  it('is no deadlock if another task of the other holder waits for a permit', async () => {
    await fixture.wait((await cycle()).semaphore('s', { limit: 2 }).acquire());
    expect(await deadlocks()).toEqual([]);
  });
});

it('sees no deadlock in a busy semaphore', async () => {
  for (const client of [fixture.api, fixture.worker, fixture.api, fixture.worker])
    await fixture.wait(client.semaphore('s', { limit: 2 }).acquire());
  expect(await deadlocks()).toEqual([]);
});

describe('a cycle through a read/write lock', () => {
  it('is a deadlock although another reader can finish', async () => {
    const { api, worker, viewer } = fixture;
    await api.mutex('m').acquire();
    for (const client of [viewer, worker]) await client.rwLock('l').read.acquire();
    await fixture.wait(Promise.all([api.rwLock('l').write.acquire(), worker.mutex('m').acquire()]));
    expect(await deadlocks()).toHaveLength(1);
  });

  it('is a deadlock if a reader waits behind a writer', async () => {
    const { api, worker, viewer } = fixture;
    await Promise.all([api.mutex('m').acquire(), worker.rwLock('l').read.acquire()]);
    await fixture.wait(viewer.rwLock('l').write.acquire());
    await fixture.wait(Promise.all([api.rwLock('l').read.acquire(), worker.mutex('m').acquire()]));
    expect(await deadlocks()).toHaveLength(1);
  });

  it('is no deadlock if another task of the only reader waits behind a writer', async () => {
    await fixture.api.rwLock('l').read.acquire();
    await fixture.wait(fixture.worker.rwLock('l').write.acquire());
    await fixture.wait(fixture.api.rwLock('l').read.acquire());
    expect(await deadlocks()).toEqual([]);
  });

  it('is a deadlock if two readers wait to write', async () => {
    for (const mode of ['read', 'write'] as const)
      for (const client of [fixture.api, fixture.worker])
        await fixture.wait(client.rwLock('l')[mode].acquire());
    expect(await deadlocks()).toHaveLength(1);
  });
});

describe('a waiting multi-lock', () => {
  it('is part of a deadlock, although it holds nothing', async () => {
    const { api, worker } = fixture;
    await api.mutex('b').acquire();
    await fixture.wait(worker.multiLock(['a', 'b']).acquire());
    await fixture.wait(api.mutex('a').acquire());
    const [text, ...others] = await deadlocks();
    expect(others).toEqual([]);
    expect(text).toContain('worker is ahead in the wait queue of a and waits for b');
    expect(text).toContain('api holds b and waits for a');
  });

  it('forms no deadlock with other multi-locks', async () => {
    await fixture.viewer.mutex('b').acquire();
    for (const client of [fixture.api, fixture.worker, fixture.api])
      await fixture.wait(client.multiLock(['a', 'b']).acquire());
    expect(await deadlocks()).toEqual([]);
  });
});
