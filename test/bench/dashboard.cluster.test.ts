import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the dashboard benchmark measures every request and open page', { timeout: 120_000 }, async () => {
  const command = ['bench/main.js', 'dashboard', '--tiny'];
  const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

  expect(output.match(/\| \d+ ms \| \d+ ms \|$/gm)).toHaveLength(24);
  expect(output).not.toContain('NaN');
});

it('the search benchmark measures memory and lock latency', { timeout: 120_000 }, async () => {
  const command = ['bench/main.js', 'search', '--tiny'];
  const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

  expect(output).toMatch(/\| \d+ MB( \| [\d.]+ \/ [\d.]+ ms){2} \|/);
});
