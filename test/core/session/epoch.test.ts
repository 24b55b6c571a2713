import { describe, expect, it } from 'vitest';
import { Epoch } from '../../../src/core/session/epoch.js';
import type { KeyValue } from '../../../src/store/model/results.js';
import { World } from '../../../src/testing/index.js';

const kv = (createRevision: bigint, modRevision: bigint): KeyValue => ({
  key: Buffer.from('k'),
  value: Buffer.from(''),
  createRevision,
  modRevision,
  version: 1n,
  lease: 1n,
});

function bound(epoch: Epoch): Pick<Epoch, 'guard' | 'observe'> {
  return { guard: () => epoch.guard(), observe: (shown) => epoch.observe(shown) };
}

describe('the epoch of a session', () => {
  async function epoch(onGone: () => void): Promise<Epoch> {
    await using world = await World.open();
    const { runtime } = world.peer();
    return new Epoch(world.store, runtime, {
      key: 'k',
      leaseId: 1n,
      kv: { createRevision: 5n, modRevision: 5n },
      requestTimeoutMs: () => 1_000,
      ended: new AbortController().signal,
      onGone,
    });
  }

  it('advances with each response and is not moved back by a late one', async () => {
    const { guard, observe: learn } = bound(await epoch(() => {}));
    expect(learn(kv(5n, 9n))).toBe(true);
    expect(learn(kv(5n, 7n))).toBe(true);
    expect(guard()).toMatchObject({ target: 'modRevision', result: '=', operand: 9n });
  });

  it('ends when the session key is replaced or deleted', async () => {
    let notifications = 0;
    const { observe: learn } = bound(await epoch(() => notifications++));
    expect([learn(kv(8n, 8n)), learn(undefined)]).toEqual([false, false]);
    expect(notifications).toBe(2);
  });
});
