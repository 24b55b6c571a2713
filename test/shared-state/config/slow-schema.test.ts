import { expect, it } from 'vitest';
import type { StandardSchema } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const key = 'conclave/config/c';

/** Creates a schema that blocks while validating the value "slow" until `finish` is called. */
function pendingSchema(): { readonly schema: StandardSchema<string>; readonly finish: () => void } {
  const waiting: (() => void)[] = [];
  const validate = async (value: unknown): Promise<{ value: string }> => {
    if (value === 'slow') await new Promise<void>((resolve) => waiting.push(resolve));
    return { value: String(value) };
  };
  return {
    schema: { '~standard': { version: 1, vendor: 'test', validate } },
    finish: () => waiting.splice(0).forEach((resolve) => resolve()),
  };
}

it('rejects set() if the value changed during schema validation', async () => {
  await using world = await World.open();
  const { schema, finish } = pendingSchema();
  await world.store.put(key, '"first"');
  const value = (await world.client()).config('c', { schema });
  await value.ready();
  const setting = outcome(value.set('slow'));
  await world.store.put(key, '"theirs"');
  await world.settle();
  expect(value.current).toBe('theirs');
  finish();
  expect(await world.run(setting)).toMatchObject({ code: 'CONFLICT' });
  expect(value.current).toBe('theirs');
});

it('rejects set() if the setting changed during schema validation', async () => {
  await using world = await World.open();
  const { schema, finish } = pendingSchema();
  const settings = (await world.client()).settings('c', { schema });
  await settings.ready();
  const setting = outcome(settings.set('a', 'slow'));
  await world.store.put(`${key}/a`, '"theirs"');
  await world.settle();
  finish();
  expect(await world.run(setting)).toMatchObject({ code: 'CONFLICT' });
});

it('ignores a validation result that arrives after close()', async () => {
  await using world = await World.open();
  const { schema, finish } = pendingSchema();
  await world.store.put(key, '"first"');
  await world.store.put(`${key}/a`, '"first"');
  const client = await world.client();
  const [value, settings] = [client.config('c', { schema }), client.settings('c', { schema })];
  await Promise.all([value.ready(), settings.ready()]);
  await world.store.put(key, '"slow"');
  await world.store.put(`${key}/a`, '"slow"');
  await world.settle();
  await Promise.all([value.close(), settings.close()]);
  finish();
  await world.settle();
  expect([value.current, settings.current.get('a')]).toEqual(['first', 'first']);
});

it.each(['value', 'client'] as const)(
  'stops a reader when its %s is closed, even if validation of the fallback never settles',
  async (description) => {
    await using world = await World.open();
    const client = await world.client();
    const value = client.config('c', { schema: pendingSchema().schema, fallback: 'slow' });
    let result: unknown;
    void outcome(value.changes().next()).then((each) => (result = each));
    await world.settle();
    await (description === 'value' ? value : client).close();
    await world.settle();
    expect(result).toMatchObject({ code: 'CLOSED' });
  },
);
