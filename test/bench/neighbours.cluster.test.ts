import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';
import { tables } from './table.js';

it('the neighbours benchmark measures each operation in both builds', { timeout: 120_000 }, async () => {
  const command = ['bench/main.js', 'neighbours', '--tiny'];
  const output = await run(process.execPath, command, {
    cwd: root,
    env: { BENCH_CHECKOUT: root },
    timeoutMs: 110_000,
  });

  const [rows = []] = tables(output);
  const delay = expect.stringMatching(/^[\d.,]+ \([\d.,]+ ms\)$/) as unknown;
  expect(rows.map((row) => row.slice(2))).toEqual(Array.from({ length: 34 }, () => [delay, delay]));
  expect(output.match(/ keys \| [\d., to]+ ms \|$/gm)).toHaveLength(3);
  expect(output.match(/^(met|not met) /gm)).toHaveLength(5);
});
