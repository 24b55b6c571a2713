import { expect, it } from 'vitest';
import { toText } from '../../src/base/bytes.js';
import { prefix } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { nestedJson } from '../support/nested-json.js';

it('dead-letters a job that a runtime with a deeper stack has enqueued', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { attempts: 1 });
  await queue.enqueue('shallow', { id: 'a' });
  const { kvs } = await client.store.get(prefix('conclave/'));
  const body = kvs.find(({ value }) => toText(value).includes('shallow'))!;
  await client.store.put(body.key, toText(body.value).replace('"shallow"', nestedJson(10_000)));

  await (await queue.receive()).fail('invalid');

  expect(await queue.waitFor('a')).toMatchObject({ state: 'dead', error: 'invalid' });
});

/** The limit depends on the platform's stack frames. */
function firstUncloneableDepth(): number {
  for (let depth = 100; ; depth += 100) {
    try {
      structuredClone(JSON.parse(nestedJson(depth)));
    } catch {
      return depth;
    }
  }
}

it('returns the result of a step that is too deep for a structured clone', async ({ skip }) => {
  // The check under Wine runs an older Node, which cannot serialize that depth either.
  skip(parseInt(process.versions.node) < 26, 'needs Node 26');
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue(1);
  await using delivery = await queue.receive();
  const json = nestedJson(firstUncloneableDepth());

  expect(JSON.stringify(await delivery.step('parse', (): unknown => JSON.parse(json)))).toBe(json);
});
