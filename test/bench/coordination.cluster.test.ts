import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';
import { tables } from './table.js';

it('the benchmark runs every election and barrier scenario', { timeout: 120_000 }, async () => {
  const command = ['bench/main.js', 'coordination', '--tiny', '--peers', 'conclave'];
  const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

  const [times = [], costs = []] = tables(output);
  expect(times).toHaveLength(7);
  for (const [, time] of times) expect(time).toMatch(/^[\d,.]+ ms ± 0 %$/);
  expect(costs).toHaveLength(5);
  for (const [, cost] of costs) expect(cost).toMatch(/, [1-9]\d* requests$/);
  expect(output.match(/^\| 4 and 8 .+ \| etcd sends [\d.]+ and [\d.]+ kB \(× \d/gm)).toHaveLength(3);
});
