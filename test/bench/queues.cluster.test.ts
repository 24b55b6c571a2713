import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';
import { tables } from './table.js';

it('the benchmark runs every queue scenario with all available peers', { timeout: 300_000 }, async () => {
  const output = await run(process.execPath, ['bench/main.js', 'queue', '--tiny'], {
    cwd: root,
    env: { BENCH_CHECKOUT: root },
    timeoutMs: 290_000,
  });

  const [rates = [], costs = [], latencies = []] = tables(output);
  expect(rates).toHaveLength(9);
  for (const [, rate] of rates) expect(rate).toMatch(/^[1-9][\d,.]* ± 0 %$/);
  expect(costs).toHaveLength(9);
  for (const [, cost] of costs) expect(cost).toMatch(/, [\d.]+ requests?$/);
  expect(latencies).toHaveLength(3);
  // On a busy machine, a tiny run can be shorter than one operation.
  for (const [, latency] of latencies) expect(latency).toMatch(/^([\d,.]+ \/ [\d,.]+ ms|no samples)/);
  expect(output).toMatch(/^\| Memory of .+ \| [\d.]+ MB and [\d.]+ MB of heap/m);
  expect(output.match(/^\| Throughput of .+`keepRecent`.+ \| [\d.]+ and [\d.]+ times/gm)).toHaveLength(2);

  const [heading = ''] = /^\| Operations per second .*$/m.exec(output) ?? [];
  const variants = ['Conclave, prefetch', 'Conclave, batch handler'];
  for (const peer of [...variants, 'Checkout', 'BullMQ', 'pg-boss', 'graphile-worker'])
    expect(heading).toContain(`| ${peer} |`);
  expect(output, 'a fault of the checkout').not.toMatch(/^\| Checkout \|/m);
});
