import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { HoldLostError, WaitTimeoutError } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { root } from '../project/program.js';

const read = (file: string): string => readFileSync(join(root, file), 'utf8');

/** The code spans in the Conclave column of all tables. */
const recommended = [...read('docs/getting-started/migration.md').matchAll(/^\| .+ \| (.+) \|$/gm)].flatMap(
  ([, cell = '']) => cell.match(/`.+?`/g) ?? [],
);

it('every method, class and option that the tables recommend is in the public API', () => {
  const api = new Set(read('test/project/public-api.txt').match(/\w+/g));
  const names = recommended.flatMap(
    (code) => code.replaceAll(/'.*?'/g, '').match(/\w+(?=\()|\w*[A-Z]\w+/g) ?? [],
  );
  const foreign = ['URL', 'async', 'createHash', 'digest', 'faultHandling', 'getTime', 'RangeError'];
  expect(names.length).toBeGreaterThan(100);
  expect(names.filter((name) => !api.has(name) && !foreign.includes(name))).toEqual([]);
});

// migration.md: from-redis
it('a lock needs no extension, tryAcquire never waits, and the signal reports a loss', async () => {
  await using world = await World.open();
  const holder = await world.client({ sessionTtlMs: 3_000 });
  const other = (await world.client()).mutex('a');
  const hold = await holder.mutex('a').acquire();

  await world.advance(60_000);
  expect(hold.isHeld()).toBe(true);
  expect(await other.tryAcquire()).toBeUndefined();
  const waiting = other.acquire({ timeoutMs: 1_000 }).catch((error: unknown) => error);
  await world.advance(2_000);
  expect(await waiting).toBeInstanceOf(WaitTimeoutError);

  world.partition(holder);
  await world.advance(5_000);
  expect(hold.signal.reason).toBeInstanceOf(HoldLostError);
});
