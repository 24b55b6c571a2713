import { expect, it } from 'vitest';
import { run } from './run.js';
import { shares } from './shares.js';

it('every worker gets its share of a backlog', async () => {
  const { violations } = await run(shares.draw('micro', 1), shares, { trace: false });
  expect(violations).toEqual([]);
});
