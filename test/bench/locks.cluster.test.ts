import { expect, it } from 'vitest';
import { isBuilt } from '../../scripts/etcd-versions.js';
import { root, run } from '../project/program.js';
import { tables } from './table.js';

it(
  'the benchmark runs every lock scenario, and counts the writes per lock',
  { timeout: 120_000 },
  async () => {
    const command = ['bench/main.js', '--tiny', '--peers', 'conclave,floor,writes'];
    const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

    const [rates = [], costs = []] = tables(output);
    expect(rates).toHaveLength(11);
    for (const [, rate] of rates) expect(rate).toMatch(/^[1-9][\d,.]* ± 0 %$/);
    expect(costs[0]?.[1], 'an uncontended lock').toMatch(/, 2 writes, [\d.]+ requests$/);
    expect(costs[0]?.[2], 'the bare client').toMatch(/, 2 writes, [\d.]+ requests$/);
    expect(costs[2]?.[2], 'the bare client, batched').toMatch(/, 0\.03\d writes/);
    expect(output, 'the table of stress tests').toMatch(/^\| Scenario \| Result \|\n.+\n\| .+ \| \d/m);
  },
);

it('the production benchmark measures locks on three members with TLS and a role', async (context) => {
  if (!isBuilt('3.6')) context.skip('needs Go');
  const command = ['bench/main.js', 'production', '--tiny', '--peers', 'conclave'];
  const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

  const [, , latencies = []] = tables(output);
  expect(latencies).toHaveLength(4);
  for (const [, latency] of latencies) expect(latency).toMatch(/^[\d,.]+ \/ [\d,.]+ ms$/);
  expect(output).toMatch(/ ms under a role, .* ms as root/);
});
