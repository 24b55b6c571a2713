import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toText } from '../../../src/index.js';
import { type OutboxId, type OutboxRow, relayOutbox } from '../../../src/integrations/outbox/index.js';
import { checkpointKey, Shop } from './shop.js';

const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, i) => first + i);
const hang = (): Promise<never> => new Promise(() => {});

/** Runs a leader that crashes after it has enqueued these rows, and before it has removed them. */
async function crashAfterEnqueuing(shop: Shop, rows: readonly OutboxRow[]): Promise<void> {
  shop.world.crash(await shop.relay(() => ({ read: () => rows, remove: hang })));
  expect(await shop.sentAfter(10_000)).toHaveLength(rows.length);
}

async function checkpointIds(shop: Shop): Promise<OutboxId[]> {
  const { kvs } = await shop.world.store.get(checkpointKey);
  return (JSON.parse(toText(kvs[0]!.value)) as { ids: OutboxId[] }).ids;
}

/** Relays the shop's table until the relay rejects. @returns the error */
async function relayUntilStopped(shop: Shop): Promise<unknown> {
  const { read, remove, world } = shop;
  const queue = (await world.client()).queue('mails');
  let stopped: unknown;
  const options = { name: 'mails', queue, read, remove, signal: shop.stop.signal, onError: () => {} };
  relayOutbox(options).catch((error: unknown) => (stopped = error));
  await world.advance(5_000);
  return stopped;
}

describe('a relay that finds the checkpoint of another table', () => {
  it.each<[string, Partial<OutboxRow>]>([
    ['value', { value: 'other' }],
    ['job id', { options: { id: 'other' } }],
    ['group', { options: { group: 'other' } }],
  ])('stops and changes nothing if a row has another %s', async (_, difference) => {
    await using shop = await Shop.open();
    await crashAfterEnqueuing(shop, [
      { id: 1, value: 1 },
      { id: 2, value: 2, ...difference },
    ]);
    const { kvs } = await shop.world.store.get(checkpointKey);
    shop.insert(1, 2, 3);

    const error = await relayUntilStopped(shop);

    expect(String(error)).toMatch(/^ConflictError: .*ids: 2\b.*\bname\b/);
    expect(shop.rows).toHaveLength(3);
    expect((await shop.world.store.get(checkpointKey)).kvs).toEqual(kvs);
    expect(await shop.sentAfter(1)).toEqual([]);
  });

  it('loses no row if the same id is behind a backlog', async () => {
    await using shop = await Shop.open();
    await crashAfterEnqueuing(shop, [{ id: 100, value: 'other' }]);
    shop.insert(...range(1, 130));

    expect(await relayUntilStopped(shop)).toMatchObject({ code: 'CONFLICT' });

    expect(await shop.sentAfter(1)).toEqual(range(1, 80));
    expect(shop.rows.map(({ id }) => id)).toEqual(range(81, 130));
  });
});

describe('a relay that finds the checkpoint of its own table', () => {
  it.each([
    ['valid', 0],
    ['rejected', undefined],
  ])('does not enqueue a row again that many %s rows have overtaken', async (_, value) => {
    await using shop = await Shop.open();
    shop.insert(100);
    await crashAfterEnqueuing(shop, shop.rows);
    shop.rows.push(...range(1, 50).map((id) => ({ id, value })));
    await shop.relay();
    expect(await shop.sentAfter(2_000)).not.toContain(100);
    expect(shop.rows).toHaveLength(value === undefined ? 50 : 0);
    expect(await checkpointIds(shop)).toEqual([]);
  });

  it('accepts a row whose key order and delay differ in the second read', async () => {
    await using shop = await Shop.open();
    await crashAfterEnqueuing(shop, [
      { id: 1, value: { a: 1, b: [{ c: 2, d: 3 }] }, options: { delayMs: 0 } },
    ]);
    shop.rows = [{ id: 1, value: { b: [{ d: 3, c: 2 }], a: 1 }, options: { delayMs: 5 } }];
    await shop.relay();
    expect([await shop.sentAfter(1_000), shop.rows, shop.errors]).toEqual([[], [], []]);
  });

  it('does not enqueue a row again that `read` hides for a while', async () => {
    await using shop = await Shop.open();
    await crashAfterEnqueuing(shop, [
      { id: 1, value: 1 },
      { id: 2, value: 2 },
    ]);
    await shop.relay();
    await shop.world.advance(60_000);

    shop.insert(1);

    expect(await shop.sentAfter(5_000)).toEqual([]);
    expect(shop.rows).toEqual([]);
    await shop.world.advance(600_000);
    expect(await checkpointIds(shop)).toEqual([]);
  });

  it('removes the rows of a checkpoint that has no digests', async () => {
    await using shop = await Shop.open();
    await shop.world.store.put(checkpointKey, '{"v":1,"ids":[1,2]}');
    shop.insert(1, 2, 3);
    await shop.relay();
    expect([await shop.sentAfter(1), shop.rows, shop.errors]).toEqual([[3], [], []]);
  });

  it('keeps the checkpoint small through many leader changes during a backlog', async () => {
    await using shop = await Shop.open();
    shop.insert(...range(1, 300));
    for (let leaders = 0; leaders < 6; leaders++) {
      const removeAndCrash = (ids: OutboxId[]): Promise<never> | undefined => {
        const rowCount = shop.rows.length;
        shop.remove(ids);
        return shop.rows.length < rowCount ? hang() : undefined;
      };
      shop.world.crash(await shop.relay(() => ({ remove: removeAndCrash })));
      await shop.world.advance(10_000);
    }
    expect(await checkpointIds(shop)).toEqual(range(81, 240));
    await shop.relay();
    expect(await shop.sentAfter(1)).toEqual(range(1, 300));
  });
});

it('relayOutbox warns only if name is missing', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  await using shop = await Shop.open();
  await shop.relay();
  expect(warn).not.toHaveBeenCalled();
  await shop.relay(() => ({ name: undefined }));
  expect(warn.mock.calls).toEqual([[expect.stringContaining('name: "mails"'), { type: 'ConclaveWarning' }]]);
});
