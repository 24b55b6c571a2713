import { expect, it } from 'vitest';
import { drawUnconfigured } from './plan.js';
import { onVersions } from './released.js';
import { run } from './run.js';
import { workloadNamed } from './workloads.js';

const bugs = [
  ['close releases a lock that a handler still uses', 'app-queue', /^section /],
  ['a party that retries is counted twice', 'app-barrier', /^callers /],
  ['proclaim reports doubt as a loss', 'app-election', /^loss proclaim /],
  ['a callback starts after its deadline', 'app-semaphore', /^deadline /],
  ['a pending attempt counts as a holder', 'app-mutex', /^taken /],
] as const;

it.each(bugs)('random plans find that in 5411ad2 %s', async (_, name, pattern) => {
  const workload = workloadNamed(name);
  const released = onVersions(workload, ['5411ad2']);
  for (let seed = 1; seed <= 500; seed++) {
    const plan = drawUnconfigured(workload, 'micro', seed);
    const { violations } = await run(plan, released, { trace: false });
    if (!violations.some(({ rule, what }) => pattern.test(`${rule} ${what}`))) continue;
    expect((await run(plan, workload, { trace: false })).violations).toEqual([]);
    return;
  }
  expect.unreachable('no seed shows the bug');
});
