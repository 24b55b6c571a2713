import { describe, expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { releasesSince } from './released.js';

describe.each(releasesSince('26dedad'))('idle workers that alternate with those of %s', (commit) => {
  // The workers at even positions run the release.
  it.each([
    { count: 8, alive: [6] },
    { count: 8, alive: [7] },
    { count: 16, alive: [3, 5, 14] },
    { count: 16, alive: [2, 4, 15] },
  ])('take turns, and pass the dead if only $alive of $count survive', async ({ count, alive }) => {
    await using world = await World.open({ trace: false });
    const peers = Array.from({ length: count }, () => world.peer());
    const started: number[] = [];
    for (const [i, peer] of peers.entries()) {
      const options = { runtime: peer.runtime, sessionTtlMs: 600_000 };
      const client = libraryOf(i % 2 === 0 ? commit : 'current').open(peer.transport, options);
      const handler = (): Promise<void> => {
        started.push(i);
        return world.sleep(peer, 1);
      };
      client
        .queue('q')
        .work(handler)
        .catch(() => {});
      await world.advance(1);
    }
    const queue = (await world.client()).queue('q');
    for (let i = 0; i < count; i++) await queue.enqueue(i).then(() => world.advance(300));
    expect(started.splice(0)).toEqual([...peers.keys()]);
    for (const [i, peer] of peers.entries()) if (!alive.includes(i)) world.crash(peer);

    await queue.enqueue('finds the stall').then(() => world.advance(510));
    expect(started).toHaveLength(1);
    for (let i = 0; i < 6; i++) await queue.enqueue(i).then(() => world.advance(5));

    expect(started).toHaveLength(7);
    expect(new Set(started)).toEqual(new Set(alive));
    for (const i of alive) world.crash(peers[i]!);
  });
});
