import { expect, it } from 'vitest';
import { root, run } from '../program.js';
import { tables } from './table.js';

it(
  'the benchmark runs every lock scenario, and counts the writes per lock',
  { timeout: 120_000 },
  async () => {
    const command = ['bench/main.js', '--tiny', '--peers', 'conclave,writes'];
    const said = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

    const [rates = [], costs = []] = tables(said);
    expect(rates).toHaveLength(8);
    for (const [, rate] of rates) expect(rate).toMatch(/^[1-9][\d,.]* ± 0 %$/);
    expect(costs[0]?.[1], 'an uncontended lock').toMatch(/, 2 writes$/);
    expect(said, 'the table of extremes').toMatch(/^\| Scenario \| Result \|\n.+\n\| .+ \| \d/m);
  },
);
