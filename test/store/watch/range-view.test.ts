import { expect, it } from 'vitest';
import { toText } from '../../../src/index.js';
import { type KeySnapshot, keySource } from '../../../src/store/watch/key-source.js';
import { RangeView } from '../../../src/store/watch/range-view.js';
import { PeriodicResync } from '../../../src/store/watch/resync.js';
import { World } from '../../../src/testing/index.js';

it("a view does not go back to the events that a waiter's read has overtaken", async () => {
  await using world = await World.open();
  const client = await world.client();
  const { store } = client;
  const view = new RangeView(store, new PeriodicResync(store, store.runtime, {}), keySource('k'), () => {});
  const writeAndRead = async (value: string): Promise<KeySnapshot> => {
    await world.store.put('k', value);
    const { header, kvs } = await store.get('k');
    return { revision: header.revision, kv: kvs[0] };
  };
  const seen: (string | undefined)[] = [];
  const recordUntilDeleted = ({ kv }: KeySnapshot): boolean => {
    seen.push(kv && toText(kv.value));
    return !kv;
  };
  const { signal } = new AbortController();
  const watching = view.until(await writeAndRead('first'), recordUntilDeleted, signal);
  await world.settle();

  world.lagWatches(client, 100);
  await world.store.put('k', 'overtaken');
  await view.until(await writeAndRead('last'), () => true, signal);
  await world.store.remove('k');
  await world.run(watching);

  expect(seen).toEqual(['first', 'last', undefined]);
});
