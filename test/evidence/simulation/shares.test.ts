import { expect, it } from 'vitest';
import { libraryOf } from './released.js';
import { run } from './run.js';
import { sharesOn } from './shares.js';

async function brokenRules(version: string, seed: number): Promise<readonly string[]> {
  const workload = sharesOn(libraryOf(version));
  const { violations } = await run(workload.draw('micro', seed), workload, { trace: false });
  return [...new Set(violations.map(({ rule }) => rule))];
}

it('every worker gets its share of a backlog', async () => {
  expect(await brokenRules('current', 1)).toEqual([]);
});

it('the workload finds the workers that get no jobs in 6248ebd', async () => {
  expect(await brokenRules('6248ebd', 1)).toEqual(['share']);
});
