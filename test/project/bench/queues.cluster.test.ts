import { expect, it } from 'vitest';
import { root, run } from '../program.js';
import { tables } from './table.js';

it('the benchmark runs every queue scenario with all available peers', { timeout: 180_000 }, async () => {
  const said = await run(process.execPath, ['bench/main.js', 'queue', '--tiny'], {
    cwd: root,
    timeoutMs: 170_000,
  });

  const [rates = [], costs = []] = tables(said);
  expect(rates).toHaveLength(7);
  for (const [, rate] of rates) expect(rate).toMatch(/^[1-9][\d,.]* ± 0 %$/);
  expect(costs).not.toHaveLength(0);
  for (const [, cost] of costs) expect(cost).toMatch(/, [\d.]+ requests?$/);
  const [, heading = ''] = /^\| .+? \| Conclave \|(.*)$/m.exec(said) ?? [];
  for (const peer of ['BullMQ', 'pg-boss', 'graphile-worker'])
    expect(heading.includes(peer), peer).toBe(!said.includes(`: ${peer}: `));
});
